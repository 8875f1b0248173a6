import DqliteProtocol
import Synchronization
import TestTraits
import Testing

@testable import DqliteEngine

/// The write lock takes a connection along, and no session notices that (rule 12).
@Suite(.exclusive) struct HandoverTests {
    private static let schema = "CREATE TABLE t (id INTEGER PRIMARY KEY, previous DEFAULT (last_insert_rowid()), n)"
    private static let counts = "SELECT last_insert_rowid(), changes(), total_changes()"

    /// Lets two sessions take the lock from each other, and compares each with its own connection of plain SQLite.
    @Test(arguments: [
        ("SELECT 1", true), ("PRAGMA foreign_keys = OFF", false), ("CREATE TEMP TABLE own (a)", false),
        ("PRAGMA data_version", false),
    ])
    func sessionsKeepTheirOwnState(setup: String, isPassed: Bool) throws {
        let engine = try TestEngine()
        try engine.session().exec(Self.schema)
        let sessions = try (0..<2).map { _ in try engine.session("test", .protobuf) }
        let plain = try (0..<2).map { _ in try PlainConnection.after([Self.schema]) }
        _ = try sessions[0].query(setup)
        try plain[0].rows(setup)
        try sessions[0].exec("BEGIN IMMEDIATE")
        for round in 0..<6 {
            let (holder, waiter) = (sessions[round % 2], sessions[1 - round % 2])
            let begin = try waiter.startExec("BEGIN IMMEDIATE")
            waiter.waitUntilQueued()
            let rows = (0...round).map { "(\(round * 10 + $0), changes())" }.joined(separator: ", ")
            let steps = [
                Self.counts, "INSERT INTO t (id, n) VALUES \(rows)", Self.counts, "PRAGMA foreign_keys",
                "SELECT * FROM t WHERE id / 10 = \(round)", "SELECT name FROM sqlite_temp_schema",
            ]
            // The last statement would give a session a state of its own.
            for sql in isPassed ? steps.dropLast().filter({ !$0.hasPrefix("PRAGMA") }) : steps {
                #expect(try holder.query(sql).rows == plain[round % 2].rows(sql), "\(sql) in round \(round)")
            }
            let connection = holder.session.runner.overlay
            try holder.exec("COMMIT")
            _ = try TestSession.result(of: begin)
            #expect((waiter.session.runner.overlay === connection) == isPassed)
        }
    }
}
