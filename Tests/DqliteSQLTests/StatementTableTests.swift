import CDqliteSQLite
import DqliteSQL
import Foundation
import TestSupport
import TestTraits
import Testing

/// Compares the tokenizer with SQLite. `Tests/CClient/tokens.c` does the same for C, with the same table.
///
/// Each line of `statements.txt` is a valid statement, in which `¶` stands for a line feed. The first is the schema.
@Suite(.exclusive) struct StatementTableTests {
    /// What SQLite says about the first statement of a text.
    struct Compiled {
        var end = 0
        var parameters: Set<String> = []
        var valueCount = 0
        var writes = false
        var onlyReads = false
        /// The actions that the authorizer has seen, with their first arguments.
        var actions: [(code: Int32, argument: String?)] = []
    }

    final class Plain {
        private var database: OpaquePointer?
        private var actions: [(code: Int32, argument: String?)] = []

        init(schema: String) {
            sqlite3_open(":memory:", &self.database)
            #expect(sqlite3_exec(self.database, schema, nil, nil, nil) == SQLITE_OK)
            sqlite3_set_authorizer(
                self.database,
                { plain, code, argument, _, _, _ in
                    Unmanaged<Plain>.fromOpaque(plain!).takeUnretainedValue().actions
                        .append((code, argument.map { String(cString: $0) }))
                    return SQLITE_OK
                }, Unmanaged.passUnretained(self).toOpaque())
        }

        deinit { sqlite3_close(self.database) }

        func statements(of sql: String) -> [Compiled] {
            sql.withCString { start in
                var (all, rest) = ([Compiled](), UnsafePointer<CChar>?.some(start))
                while rest?.pointee != 0 {
                    var statement: OpaquePointer?
                    self.actions = []
                    guard sqlite3_prepare_v2(self.database, rest, -1, &statement, &rest) == SQLITE_OK else {
                        Issue.record("\(String(cString: sqlite3_errmsg(self.database))): \(sql)")
                        break
                    }
                    guard let statement else { continue }
                    defer { sqlite3_finalize(statement) }
                    let names = (0...sqlite3_bind_parameter_count(statement))
                        .compactMap { sqlite3_bind_parameter_name(statement, $0).map { String(cString: $0) } }
                    let onlyReads =
                        self.actions.contains { $0.code == SQLITE_SELECT } && sqlite3_stmt_readonly(statement) != 0
                        && sqlite3_stmt_isexplain(statement) == 0
                    all.append(
                        Compiled(
                            end: rest! - start, parameters: Set(names.filter { $0.first != "?" }),
                            valueCount: Int(sqlite3_bind_parameter_count(statement)),
                            writes: sqlite3_stmt_readonly(statement) == 0 && sqlite3_stmt_isexplain(statement) == 0
                                && !self.actions.contains { $0.code == SQLITE_TRANSACTION },
                            onlyReads: onlyReads, actions: self.actions))
                }
                return all
            }
        }
    }

    static let blanks = ["", "", " ", "\r\n", "\t\u{b}\u{c}", " \u{feff}", "/* ; ' */", " -- ; \"\n", "/***/"]
    let table: [String]

    init() throws {
        let file = URL(filePath: #filePath).deletingLastPathComponent().appending(path: "statements.txt")
        self.table = try String(contentsOf: file, encoding: .utf8).split(separator: "\n")
            .map { $0.replacing("¶", with: "\n") }.map { String($0) }
    }

    /// Every statement of the table, then scripts of up to three, with blanks and empty statements around them.
    func scripts(count: Int) -> [String] {
        var random = SeededRandom(seed: 1)
        func blank() -> String { Self.blanks.randomElement(using: &random)! }
        let statements = self.table.dropFirst()
        return statements
            + (0..<count).map { _ in
                (0...Int.random(in: 0...2, using: &random))
                    .map { _ in blank() + statements.randomElement(using: &random)! + blank() }
                    .joined(separator: Bool.random(using: &random) ? ";" : "; ;")
                    + (Bool.random(using: &random) ? ";" + blank() : "")
            }
    }

    @Test func statementsAreThoseOfSQLite() {
        let plain = Plain(schema: self.table[0])
        for sql in self.scripts(count: 2000) {
            let expected = plain.statements(of: sql)
            let actions = expected.flatMap(\.actions)
            func has(_ code: Int32, _ argument: String) -> Bool { actions.contains { $0 == (code, argument) } }
            #expect(SQLText.withBytes(of: sql) { SQLStatements($0).map(\.end) } == expected.map(\.end), "\(sql)")
            #expect(SQLText.hasSeveralStatements(sql) == (expected.count > 1), "\(sql)")
            #expect(SQLText.onlyReads(sql) == (expected.map(\.onlyReads) == [true]), "\(sql)")
            #expect(SQLText.valueCount(of: sql) == expected.map(\.valueCount).reduce(0, +), "\(sql)")
            // Only SQLite knows that this trigger does not exist.
            let writes = expected.count { $0.writes } + sql.components(separatedBy: "DROP TRIGGER IF EXISTS").count - 1
            #expect(SQLTransactionStep.all(in: sql).count { $0 == .write } == writes, "\(sql)")
            #expect(SQLText.hasRollback(sql) == has(SQLITE_TRANSACTION, "ROLLBACK"), "\(sql)")
            #expect(SQLText.mayCommit(sql) == has(SQLITE_TRANSACTION, "COMMIT"), "\(sql)")
            #expect(
                SQLText.mayBegin(sql) == (has(SQLITE_TRANSACTION, "BEGIN") || has(SQLITE_SAVEPOINT, "BEGIN")), "\(sql)")
            #expect(
                Set(SQLText.parameters(in: sql).filter { $0.first != "?" }) == Set(expected.flatMap(\.parameters)),
                "\(sql)")
        }
    }

    @Test func argumentsOfAVirtualTableTakeNoValues() {
        let sql = "CREATE VIRTUAL TABLE m USING fts4(a :b, c ?); SELECT ?"
        #expect(Plain(schema: "").statements(of: sql).map(\.valueCount) == [0, 1])
        #expect(SQLText.valueCount(of: sql) == 1)
    }

    /// The shell receives its input in pieces, which can end anywhere.
    @Test func growingTextHasTheSameTokens() {
        for sql in self.scripts(count: 200) {
            SQLText.withBytes(of: sql) { whole in
                var (atOnce, bytewise) = (SQLCursor(), SQLCursor())
                let expected = Array(AnyIterator { atOnce.next(in: whole, isComplete: true) })
                var tokens: [SQLToken] = []
                for size in 0...whole.count {
                    let part = UnsafeRawBufferPointer(rebasing: whole[..<size])
                    while let token = bytewise.next(in: part, isComplete: size == whole.count) { tokens.append(token) }
                }
                // A number that is cut after the sign of its exponent becomes several tokens, which ends nothing.
                let visible: Set<SQLToken.Kind> = [
                    .semicolon, .string, .quotedName, .blob, .lineComment, .blockComment,
                ]
                #expect(tokens.filter { visible.contains($0.kind) } == expected.filter { visible.contains($0.kind) })
            }
        }
    }

    /// `sqlite3_complete` knows neither a byte order mark, a vertical tab, nor the parameters of Tcl.
    @Test func everyPrefixIsCompleteAsForSQLite() {
        for sql in self.scripts(count: 200) where !["\u{feff}", "\u{b}", "::"].contains(where: { sql.contains($0) }) {
            let bytes = Array(sql.utf8)
            for size in bytes.indices {
                let prefix = bytes[..<size] + [UInt8(ascii: ";")]
                let isComplete = prefix.withUnsafeBytes { prefix in
                    var (ends, hasEnded) = (SQLStatementEnds(), false)
                    for token in SQLTokens(prefix, includingComments: true) {
                        if token.kind == .blockComment, !token.isClosed { return false }
                        if !token.isComment { hasEnded = ends.take(token, in: prefix) }
                    }
                    return hasEnded
                }
                // For SQLite 3.54, a comment is complete only at the end of its line.
                let text = String(decoding: prefix, as: UTF8.self) + "\n"
                #expect(isComplete == (sqlite3_complete(text) != 0), "\(text)")
            }
        }
    }
}
