import DqliteProtocol
import TestTraits
import Testing

@testable import DqliteEngine

/// `PRAGMA foreign_keys = OFF` in a transaction lasts until ON, or until the transaction ends (rule 92).
@Suite(.exclusive, .timeLimit(.minutes(3))) struct TransactionKeysTests {
    private static let schema = [
        "CREATE TABLE post (id INTEGER PRIMARY KEY)",
        "CREATE TABLE tag (post REFERENCES post ON DELETE CASCADE, name, PRIMARY KEY (post, name)) WITHOUT ROWID",
        "CREATE TABLE link (post REFERENCES post DEFERRABLE INITIALLY DEFERRED)", "INSERT INTO post VALUES (1), (2)",
        "INSERT INTO tag VALUES (1, 'a'), (2, 'b')",
    ]
    private static let rebuild = [
        "PRAGMA foreign_keys = OFF", "CREATE TABLE n (id INTEGER PRIMARY KEY, title)",
        "INSERT INTO n (id) SELECT id FROM post", "DROP TABLE post", "ALTER TABLE n RENAME TO post",
    ]

    private let engine: TestEngine
    private let session: TestSession

    init() throws {
        self.engine = try TestEngine()
        self.session = try self.engine.session("test", .protobuf)
        try self.session.exec(Self.schema.joined(separator: "; "))
    }

    private func hasKeys(_ session: TestSession? = nil) throws -> Bool {
        try (session ?? self.session).query("PRAGMA foreign_keys").rows == [[.integer(1)]]
    }

    @Test(arguments: ["transaction", "savepoint", "batch", "batch without a session"])
    func rebuildKeepsTheRows(path: String) throws {
        let session = try self.engine.session("test", .protobuf, isStateless: path.hasSuffix("session"))
        switch path {
        case "transaction": try session.exec((["BEGIN"] + Self.rebuild + ["COMMIT"]).joined(separator: "; "))
        case "savepoint": for sql in ["SAVEPOINT s"] + Self.rebuild + ["RELEASE s"] { _ = try session.query(sql) }
        default: try session.batch(Self.rebuild)
        }
        let delete = "DELETE FROM post WHERE id = 1"
        try session.exec(delete)
        let plain = try PlainConnection.after(Self.schema + Self.rebuild + ["PRAGMA foreign_keys = ON", delete])
        #expect(try session.content() == plain.content())
    }

    @Test(arguments: ["COMMIT", "ROLLBACK", "INSERT OR ROLLBACK INTO post VALUES (1)", "COMMIT; BEGIN"])
    func endOfTheTransactionRestoresTheKeys(end: String) throws {
        let insert = "INSERT INTO tag VALUES (9, ?)"
        try self.session.exec("BEGIN; PRAGMA foreign_keys = OFF")
        for name in ["a", "b", "c"] { try self.session.exec(insert, [.text(name)]) }
        _ = try? self.session.exec(end)
        #expect(failure { try self.session.exec(insert, [.text("d")]) }?.code == 787)
    }

    @Test func nextSessionOfTheConnectionHasKeys() throws {
        try self.session.exec("BEGIN; PRAGMA foreign_keys = OFF; INSERT INTO tag VALUES (9, 'a')")
        self.session.close()
        #expect(failure { try self.engine.session().exec("INSERT INTO tag VALUES (9, 'a')") }?.code == 787)
    }

    @Test func onUndoesOnlyTheTransactionsOwnOff() throws {
        try self.session.exec("BEGIN; PRAGMA foreign_keys = OFF; PRAGMA foreign_keys = OFF")
        #expect(try !self.hasKeys())
        try self.session.exec("PRAGMA foreign_keys = ON")
        #expect(try self.hasKeys())
        try self.session.exec("COMMIT; PRAGMA foreign_keys = OFF; BEGIN; PRAGMA foreign_keys = OFF")
        try self.session.exec("PRAGMA foreign_keys = ON")
        #expect(try !self.hasKeys())
        try self.session.exec("COMMIT")
        #expect(try !self.hasKeys())
    }

    @Test func onlyARunHasAnEffect() throws {
        try self.session.exec("BEGIN; EXPLAIN PRAGMA foreign_keys = OFF")
        let off = try self.session.prepare("PRAGMA foreign_keys = OFF").statementID
        #expect(try self.hasKeys())
        try self.session.exec(off)
        _ = try self.session.prepare("PRAGMA foreign_keys = ON")
        try self.session.exec("EXPLAIN PRAGMA foreign_keys = ON")
        #expect(try !self.hasKeys())
    }

    @Test func offFailsWhileADeferredKeyIsViolated() throws {
        try self.session.exec("BEGIN; INSERT INTO link VALUES (9)")
        #expect(failure { try self.session.exec("PRAGMA foreign_keys = OFF") }?.code == 787)
        try self.session.exec("DELETE FROM link; PRAGMA foreign_keys = OFF; INSERT INTO link VALUES (9); COMMIT")
    }

    @Test func failedBatchUndoesItsOff() throws {
        try self.session.exec("BEGIN")
        #expect(failure { try self.session.batch(["PRAGMA foreign_keys = OFF", "SELECT missing"]) }?.code == 1)
        #expect(try self.hasKeys())
        try self.session.batch(["PRAGMA foreign_keys = OFF"])
        #expect(try !self.hasKeys())
    }

    @Test func valueMeansWhatItMeansInSQLite() throws {
        for value in ["= OFF", "(0)", "= 'no'", "= typo", "= 2", "= -1", "= 0x10", "= 256", "= \"Yes\"", "= ''"] {
            let expected = try PlainConnection.after(["PRAGMA foreign_keys \(value)"]).rows("PRAGMA foreign_keys")
            try self.session.exec("BEGIN; PRAGMA foreign_keys = 0; pragma main.\"Foreign_Keys\" \(value)")
            #expect(try self.session.query("PRAGMA foreign_keys").rows == expected, "\(value)")
            try self.session.exec("ROLLBACK")
        }
    }
}
