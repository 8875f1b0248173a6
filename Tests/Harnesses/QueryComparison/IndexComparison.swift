import TestSupport

@testable import QueryGeneration

/// Generates each statement with and without the indexes of a schema. Only the warning about its plan may differ.
struct IndexComparison {
    private let analyzers: [QueryAnalyzer]
    private(set) var count = 0
    private(set) var contradictions: [String] = []

    init(_ definition: RandomSchema, indexed: Database, _ schema: Schema) throws {
        let bare = Database()
        FunctionCall.declareVariadic(in: bare)
        for sql in definition.definitions where !sql.hasPrefix("CREATE INDEX") { try bare.run(sql) }
        self.analyzers = [
            try QueryAnalyzer(database: indexed, schema: schema),
            try QueryAnalyzer(database: bare, schema: Schema(bare, types: TypeMap())),
        ]
    }

    /// Compares statements that can use an index for one of its keys, also where the comparison is a mistake.
    mutating func compareSearches(of definition: RandomSchema, using random: inout SeededRandom) {
        for (table, key) in definition.keys {
            let other =
                random.once(in: 2) ? ":p" : ValueKind.allCases.randomElement(using: &random)!.literal(using: &random)
            let condition = ["= \(other)", "> \(other)", "IN (\(other))"].randomElement(using: &random)!
            self.compare("SELECT \(key) AS k, * FROM \(table) WHERE \(key) \(condition) ORDER BY k")
        }
    }

    mutating func compare(_ sql: String) {
        let results = self.analyzers.map { Self.signatureAndMessages(of: sql, $0) }
        self.count += 1
        if results[0] != results[1] {
            self.contradictions.append("\(sql) has \(results[0]) with indexes, but \(results[1]) without them")
        }
    }

    private static func signatureAndMessages(of sql: String, _ analyzer: QueryAnalyzer) -> [String] {
        let hasRows = (try? analyzer.indexed.database.prepare(sql).columnCount) != 0
        let file = SourceFile(
            path: sql, text: "-- name: statement \(hasRows ? ":many" : ":exec")\n-- scan: ok\n\(sql);")
        var (parser, diagnostics) = (QueryFileParser(file), Diagnostics())
        guard let query = parser.parse(&diagnostics).first else { return diagnostics.list.map(\.description) }
        do throws(Mistake) {
            let function = try analyzer.function(for: query, &diagnostics)
            return function.parameters.map { "\($0.name): \($0.type.spelled)" }
                + function.columns.map { "\($0.name): \($0.type.spelled)" } + diagnostics.list.map(\.description)
        } catch {
            return [error.message]
        }
    }
}
