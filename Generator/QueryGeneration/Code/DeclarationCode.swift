/// Writes the functions and collations of `queries.conf`, which the program compares with its definitions.
struct DeclarationCode {
    let expressions: [String]

    /// - Parameter database: Has the schema. Its functions only stand in for the real ones afterward.
    init(_ settings: Configuration, _ database: Database) {
        let functions = settings.functions.map(\.function).map { function in
            let types = function.typeNames.map(SwiftFile.quoted)
            let arguments = types.dropLast().joined(separator: ", ")
            let signature = "\(SwiftFile.quoted(function.name)), [\(arguments)], \(types[types.count - 1])"
            if function.isAggregate { return ".aggregate(\(signature))" }
            return ".function(\(signature)\(database.needsDeterministic(function) ? ", isInIndex: true" : ""))"
        }
        self.expressions = functions + settings.collations.map { ".collation(\(SwiftFile.quoted($0)))" }
    }
}
