/// A named statement of a query file, before its analysis.
struct Query {
    /// The kind of the statement's result.
    enum Command: String, CaseIterable {
        /// Exactly one row.
        case one
        /// One row or none.
        case optional
        /// All rows, as a stream.
        case many
        /// Nothing.
        case exec
        /// The number of changed rows.
        case execrows
        /// The ID of the inserted row.
        case lastid
        /// The number of changed rows, and the last inserted rowid.
        case execresult

        var returnsRows: Bool { self == .one || self == .optional || self == .many }
    }

    /// A type that an annotation gives to a parameter or a column.
    struct TypeAnnotation {
        var name: String
        var type: TypeSpelling
        var offset: Int
    }

    var name: String
    var nameOffset: Int
    var command: Command
    /// The command as it is written, such as `:execlastid`.
    var commandName: String
    var commandOffset: Int
    var documentation: [String] = []
    var parameterTypes: [TypeAnnotation] = []
    var columnTypes: [TypeAnnotation] = []
    /// The type of the rows, which several statements can share.
    var rowType: SourceFile.Word?
    /// Whether the statement may read whole tables and sort without an index.
    var allowsScan = false
    /// Whether all parameters are compared in their stored forms.
    var keepsComparisons = false
    /// The findings that `-- accept:` turns off.
    var accepted: Set<StatementFinding> = []
    /// The indexes of the parameters that ``Amounts`` has found to be a `DqliteMoney`.
    var amounts: Set<Int> = []
    /// The offset of `-- values: many`, with which an INSERT accepts many rows, or `nil` if it is missing.
    var manyValuesOffset: Int?
    var sql: SQLText
    /// The macros of sqlc that the statement contained, by offset.
    var macros: [Int: SQLCMacros.Kind] = [:]
    /// The embedded tables in `-- children:`, each with the name after AS.
    var children: [(table: SourceFile.Word, property: SourceFile.Word?)] = []
    /// The structs of all tables. An annotation with one of them can name a ``RecordArgument`` instead of a parameter.
    var tableStructs: Set<String> = []
}
