import DqliteProtocol
import TestTraits
import Testing

@testable import DqliteEngine

/// A node reports the contents of a session, and restores its settings in another one (rule 74).
@Suite(.exclusive, .timeLimit(.minutes(2)))
struct SessionContentsTests {
    /// For each setting, a value that is not its default.
    private static let changes: [String: Int64] = [
        "analysis_limit": 7, "automatic_index": 0, "busy_timeout": 12, "cache_size": 77, "case_sensitive_like": 1,
        "cell_size_check": 1, "foreign_keys": 0, "ignore_check_constraints": 1, "legacy_alter_table": 1,
        "query_only": 1, "recursive_triggers": 1, "reverse_unordered_selects": 1, "secure_delete": 0,
        "trusted_schema": 0, "writable_schema": 1,
    ]

    private func run(_ sql: String, in session: TestSession, resuming: [SessionSetting]? = nil) throws
        -> CollectingSink.End?
    {
        var context = RequestContext()
        context.wantsEnd = true
        context.wantsSessionState = true
        context.resumedState = resuming.map { SessionState(contents: SessionContents(settings: $0)) }
        let (request, sink) = (try session.bytes(ExecSQLRequest(sql: sql)), CollectingSink())
        session.session.run(.execSQL, revision: 0, request: request, context: context, sink: sink)
        return sink.waitForEnd()
    }

    /// Runs SQL that may fail, and returns the contents in its response.
    @discardableResult
    private func contents(after sql: String, in session: TestSession) throws -> SessionContents? {
        switch try self.run(sql, in: session) {
        case .result(let result): try #require(result.end?.session).contents
        case .failure(let error): try #require(error.end?.session).contents
        default: nil
        }
    }

    private func values(in session: TestSession) throws -> [[Value]] {
        let names = Self.changes.keys.filter { $0 != "case_sensitive_like" }.sorted()
        return try (names.map { "PRAGMA \($0)" } + ["SELECT 'a' LIKE 'A'"]).flatMap { try session.query($0).rows }
    }

    @Test func everySettingIsReportedAndRestored() throws {
        #expect(Set(Self.changes.keys) == Set(ConnectionSetting.all.map(\.name) + ["busy_timeout"]))
        let engine = try TestEngine()
        try engine.session().exec("CREATE TABLE t (x)")
        let defaults = try self.values(in: try engine.session("test", .protobuf))
        for (name, value) in Self.changes {
            let (old, new) = (try engine.session("test", .protobuf), try engine.session("test", .protobuf))
            let settings = try self.contents(after: "PRAGMA \(name) = \(value)", in: old)?.settings ?? []
            // With some builds of SQLite, the node ignores this one.
            if name != "analysis_limit" { #expect(settings.map(\.name) == [name] && settings.map(\.value) == [value]) }
            #expect(try self.contents(after: "SELECT * FROM t", in: old) == nil)

            try new.exec("PRAGMA recursive_triggers = ON; PRAGMA secure_delete = ON; PRAGMA busy_timeout = 1")
            #expect(try self.run("", in: new, resuming: settings) == .empty)
            #expect(try self.values(in: new) == self.values(in: old), "\(name)")
            #expect(try self.contents(after: "PRAGMA main.cell_size_check = 1", in: new)?.settings.isEmpty == false)
            #expect(try self.run("", in: new, resuming: []) == .empty)
            #expect(try self.values(in: new) == defaults, "\(name)")
        }
    }

    @Test(arguments: [
        "EXPLAIN PRAGMA recursive_triggers = ON", "PRAGMA recursive_triggers = ON mistake",
        "BEGIN; PRAGMA recursive_triggers = ON; PRAGMA foreign_keys = OFF; PRAGMA defer_foreign_keys = ON",
        "PRAGMA legacy_alter_table = ON; PRAGMA recursive_triggers = ON; PRAGMA legacy_alter_table = OFF",
    ])
    func reportHasWhatLasts(sql: String) throws {
        let engine = try TestEngine()
        let contents = try self.contents(after: sql, in: try engine.session("test", .protobuf))
        #expect(contents == SessionContents(settings: [SessionSetting(name: "recursive_triggers", value: 1)]))
    }

    @Test func restoredForeignKeysCanBeTurnedOnAgain() throws {
        let engine = try TestEngine()
        let session = try engine.session("test", .protobuf)
        #expect(try self.run("", in: session, resuming: [SessionSetting(name: "foreign_keys", value: 0)]) == .empty)
        #expect(try self.contents(after: "PRAGMA foreign_keys = ON", in: session) == SessionContents())
    }

    @Test func temporaryObjectsCountWhileTheyAreCommitted() throws {
        let engine = try TestEngine()
        let session = try engine.session("test", .protobuf)
        try session.exec("CREATE TABLE t (x)")
        func check(_ sql: String, _ version: UInt64?, isChanging: Bool = false) throws {
            let expected = version.map { SessionContents(temporaryVersion: $0, isChangingTemporary: isChanging) }
            #expect(try self.contents(after: sql, in: session) == expected, "\(sql)")
        }
        try check("BEGIN IMMEDIATE; CREATE TEMP TABLE w (a); INSERT INTO w VALUES (1)", 0, isChanging: true)
        try check("INSERT INTO t VALUES (1)", nil)
        try check("ROLLBACK", 0)
        try check("CREATE TEMP TABLE w (a INTEGER PRIMARY KEY AUTOINCREMENT); DROP TABLE w", 0)

        let first = try #require(try self.contents(after: "CREATE TEMP TABLE w (a)", in: session)).temporaryVersion
        #expect(first > 0)
        try check("BEGIN IMMEDIATE; INSERT INTO t SELECT a FROM w; COMMIT", nil)
        try check("BEGIN; DROP TABLE w", first, isChanging: true)
        try check("INSERT OR ROLLBACK INTO t (rowid) VALUES (1), (1)", first)
        try check("BEGIN; INSERT INTO w VALUES (1)", first, isChanging: true)
        let second = try #require(try self.contents(after: "COMMIT; BEGIN; DROP TABLE w", in: session)).temporaryVersion
        #expect(second > first)
        try check("COMMIT", 0)
    }

    @Test(arguments: [
        "PRAGMA temp.user_version = 1", "PRAGMA temp.cache_size = 9", "SELECT * FROM pragma_data_version",
    ])
    func otherStateCountsForGood(sql: String) throws {
        let engine = try TestEngine()
        let session = try engine.session("test", .protobuf)
        #expect(try #require(try self.contents(after: sql, in: session)).temporaryVersion > 0)
        let later = try self.contents(after: "CREATE TEMP TABLE w (a); DROP TABLE w", in: session)
        #expect(try #require(later).temporaryVersion > 0)
    }

    @Test func reportLeavesDeferredKeysAlone() throws {
        let engine = try TestEngine()
        let session = try engine.session("test", .protobuf)
        try self.contents(after: "CREATE TEMP TABLE w (a); PRAGMA defer_foreign_keys = ON", in: session)
        try self.contents(after: "BEGIN", in: session)
        #expect(try session.query("PRAGMA defer_foreign_keys").rows == [[.integer(1)]])
    }

    @Test func resumeRefusesWhatNoSessionReports() throws {
        let engine = try TestEngine()
        let session = try engine.session("test", .protobuf)
        try session.exec("CREATE TABLE t (x)")
        let defaults = try self.values(in: session)
        func code(_ name: String, _ value: Int64) throws -> UInt64? {
            let settings = [SessionSetting(name: "foreign_keys", value: 0), SessionSetting(name: name, value: value)]
            guard case .failure(let error) = try self.run("", in: session, resuming: settings) else { return nil }
            return error.code
        }
        #expect(try code("journal_mode", 0) == FailureCode.notAuthorized)
        #expect(try code("query_only", 2) == FailureCode.range)
        #expect(try code("busy_timeout", .max) == FailureCode.range)
        try session.exec("BEGIN")
        #expect(try code("query_only", 1) == FailureCode.misuse)
        try session.exec("ROLLBACK")
        #expect(try self.values(in: session) == defaults)
        // The node cannot follow this hint.
        #expect(try code("cache_size", 1 << 30) == nil)
        #expect(try session.query("PRAGMA cache_size").rows == [[.integer(-512)]])
    }
}
