import TestTraits
import Testing

/// The argument that chooses an order is an enum, unless other texts have a meaning.
@Suite(.exclusive) struct OrderEnumTests {
    private static let select = "SELECT id FROM book ORDER BY CASE WHEN :sort = 'title' THEN title END"

    @Test(arguments: [
        ("'by_author'", "case byAuthor = \"by_author\""), ("'-title'", "case `-title`\n"), ("'2'", "case `2`\n"),
        ("'default'", "case `default`\n"),
    ])
    func textsBecomeCases(text: String, line: String) {
        let (code, messages) = SampleSchema.generate(Self.select + ", CASE WHEN :sort = \(text) THEN author END, id")
        #expect(messages == [] && code.contains("sort: RunSort?") && code.contains("enum RunSort: String"))
        #expect(code.contains("case title\n") && code.contains(line), "\(code)")
    }

    @Test(arguments: [
        "-- param: sort String\n" + select, select + ", CASE WHEN :sort <> 'title' THEN author END",
        select + ", title = :sort", select + ", CASE WHEN :sort = '' THEN author END",
        select + ", CASE WHEN :sort = 'none' THEN author END", "SELECT id FROM book WHERE (:sort = 'all' OR id > 1)",
    ])
    func otherArgumentStaysAString(sql: String) {
        let (code, messages) = SampleSchema.generate(sql)
        #expect(messages == [] && code.contains("sort: String") && !code.contains("RunSort"))
    }
}
