/// Suggests the line `defaults: 5` at the first statement whose function it would improve.
struct DefaultsAdvice {
    /// An analyzer with the improved type inference, which defaults 3 to 5 share, or `nil` if no advice is due.
    private var analyzer: QueryAnalyzer?

    init(_ settings: Configuration, _ analyzer: QueryAnalyzer) {
        if settings.defaults == nil { self.analyzer = QueryAnalyzer(analyzer.indexed, plain: analyzer.plain, .third) }
    }

    mutating func check(_ function: QueryFunction, of query: Query, _ diagnostics: inout Diagnostics) {
        var ignored = Diagnostics()
        guard let better = try? self.analyzer?.function(for: query, &ignored),
            let (old, new) = zip(Self.declarations(function), Self.declarations(better)).first(where: { $0 != $1 })
        else { return }
        self.analyzer = nil
        diagnostics.warning(
            query.sql.file, query.nameOffset,
            "add \"defaults: 5\" to queries.conf for better types, such as \"\(new)\" instead of \"\(old)\" here; "
                + "if you have DATE columns, read docs/upgrading.md first; "
                + "\"defaults: 1\" keeps the types without this warning")
    }

    private static func declarations(_ function: QueryFunction) -> [String] {
        function.parameters.map { "\($0.name): \($0.type.spelled)" }
            + function.columns.map { "\($0.name): \($0.type.spelled)" }
    }
}
