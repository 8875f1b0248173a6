import Foundation
import TestTraits
import Testing

@testable import DqliteClient

@Suite(.exclusive) struct FragmentTests {
    @Test func fragmentsKeepTheirParameters() {
        let filters: [DqliteQuery] = ["a = \(2)", "b = \("x' OR 1")"]
        var query: DqliteQuery = "SELECT \(1) FROM t WHERE \(filters.joined(separator: " AND "))"
        query.append("LIMIT \(3)")
        #expect(query.sql == "SELECT ? FROM t WHERE ((a = ?) AND (b = ?)) LIMIT ?")
        #expect(query.bindings == DqliteBindings([1, 2, "x' OR 1", 3]))
        #expect([DqliteQuery]().joined(separator: ", ") == "")
    }

    @Test func onlyConditionsAreEnclosed() {
        let two: [DqliteQuery] = ["a", "b"]
        #expect(two.joined(separator: ", ") == "a, b" && two.joined(separator: " UNION ") == "a UNION b")
        #expect(two.joined(separator: ") AND (") == "a) AND (b" && two.joined(separator: " OR x = ") == "a OR x = b")
        #expect(two.joined(separator: "OR") == "((a)OR(b))" && two.prefix(1).joined(separator: "OR") == "(a)")
        #expect(two.joined(separator: " or not ") == "(a) or not (b)")
        #expect([DqliteQuery]().joined(separator: " OR ") == "" && [DqliteQuery]([""]).joined(separator: " OR ") == "")
        let parts: [[DqliteQuery]] = [["a", ""], ["-- none", "a"], ["x AND (a", "b)"], ["a) OR (b"]]
        for fragments in parts {
            #expect(fragments.joined(separator: " OR ").bindings.problem?.contains("whole condition") == true)
        }
    }

    @Test(arguments: [true, false])
    func interpolatedStringLiteralsRemainParameters(_ flag: Bool) {
        let query: DqliteQuery = "\("a") \("b\(1)") \(flag ? "c" : "c") \(String?.none ?? "d")"
        #expect(query.sql == "? ? ? ?" && query.bindings == DqliteBindings(["a", "b1", "c", "d"]))
    }

    @Test func fragmentsDoNotCommentOutOtherSQL() {
        let (table, negative): (DqliteQuery, DqliteQuery) = ("t -- all", "-1")
        #expect(
            ("DELETE FROM \(table) WHERE a = 5-\(negative)" as DqliteQuery).sql
                == "DELETE FROM t -- all\n WHERE a = 5- -1")
        var query: DqliteQuery = "DELETE FROM t -- all"
        query.append("WHERE a = 5-\(1)-\(2)")
        #expect(query.sql == "DELETE FROM t -- all\nWHERE a = 5-?-?" && query.bindings.problem == nil)
    }

    /// A program's own `DqliteQueryable` can add a comment to a generated query in this way.
    @Test func largeRowsOfAnInsertAreAFragment() {
        let texts = ["a", "b"].map { String(repeating: $0, count: 200_000) }
        var insert = DqliteQuery(unsafeSQL: "INSERT INTO t ")
        insert.append(manyRows: texts, "(?)", ifEmpty: "") { $0.append($1) }
        insert.finishRows()
        let query: DqliteQuery = "/* tag */ \(insert)"
        #expect(query.sql == "/* tag */ INSERT INTO t VALUES (?), (?)" && query.bindings.problem == nil)
        #expect(query.bindings.values == texts.map { .text($0) })
        insert.append("/* tag */")
        #expect(insert.sql == "INSERT INTO t VALUES (?), (?) /* tag */" && insert.bindings == query.bindings)
    }

    @Test func invalidCompositionsAreRejected() {
        let value: DqliteQuery = "\(1)"
        let list: DqliteQuery = "\(list: [1, 2])"
        let cases: [(DqliteQuery, String)] = [
            ("SELECT '\(value)'", "inside quotes"), ("SELECT \(DqliteQuery(unsafeSQL: "1 /* a"))", "ends inside"),
            ("SELECT \(DqliteQuery(unsafeSQL: "?")), \(1)", "1 parameters, but 0 values"),
            ("SELECT \(2), \(DqliteQuery(unsafeSQL: "?1", bindings: DqliteBindings([1])))", "numbered or named"),
            ("SELECT \(DqliteQuery(unsafeSQL: ":a", bindings: DqliteBindings([1])))", "numbered or named"),
            ("SELECT \("\(UInt64.max)" as DqliteQuery)", "does not fit"), ("SELECT \(identifier: "a\0")", "NUL"),
            ("SELECT \"\(identifier: "a")\"", "inside quotes"), ("SELECT 1 IN \(list: [UInt64.max])", "does not fit"),
            ("SELECT 1 IN (3, \(list: [1, 2]))", "alone"), ("SELECT 1 IN (\(list: [1, 2]), 3)", "alone"),
            ("SELECT 1 IN ((\(list: [1, 2])))", "alone"), ("SELECT 1 IN (3, \(list))", "alone"),
            ("SELECT '\(list: [1.5])'", "inside quotes"),
        ]
        for (query, cause) in cases { #expect(query.bindings.problem?.contains(cause) == true, "\(query.sql)") }
    }

    @Test func wholeStatementDeterminesWhetherItOnlyReads() {
        let read = DqliteQuery(unsafeSQL: "SELECT a FROM t", isReadOnly: true)
        #expect(("SELECT * FROM (\(read))" as DqliteQuery).onlyReads)
        #expect(!("INSERT INTO u \(read)" as DqliteQuery).onlyReads)
        var script = read
        script.append("; DELETE FROM t")
        #expect(!script.onlyReads)
        let effect = DqliteQuery(unsafeSQL: "effect()", isReadOnly: false)
        var query: DqliteQuery = "SELECT \([effect, "1"].joined(separator: ", "))"
        query.append("FROM t")
        #expect(!query.onlyReads)
        query.append("; COMMIT")
        #expect(query.isReadOnly == nil && !query.onlyReads)
    }
}
