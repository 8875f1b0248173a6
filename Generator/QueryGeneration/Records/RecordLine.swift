/// A line `-- record: flag`, which gives a table its operations.
struct RecordLine {
    let file: SourceFile
    let table: String
    let offset: Int
    /// The findings that an `-- accept:` after the line turns off.
    var accepted: Set<StatementFinding> = []
}
