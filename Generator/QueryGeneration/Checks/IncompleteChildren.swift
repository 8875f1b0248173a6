/// A column of a generated struct for which the `json_object` of a statement has no key.
struct IncompleteChildren {
    var statement: String
    var column: String
    var problem: String
    var file: SourceFile
}
