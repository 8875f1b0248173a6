import DqliteProtocol
import DqliteRaft
import Foundation
import TestSupport

@testable import DqliteEngine

/// Runs the same random statements in sessions of the engine and on connections of plain SQLite, in the same order.
struct ComparisonTrial {
    struct Result {
        var statements = 0
        var failures = 0
        /// The first difference, with the statements before it, or `nil` if there is none. The trial ends there,
        /// because the databases may have different contents from then on.
        var difference: String?
    }

    private final class Pair {
        let session: TestSession
        let plain: PlainConnection
        var prepared: [(engine: UInt32, plain: Int, sql: String)] = []

        init(_ engine: TestEngine, path: String) throws {
            let session = try engine.engine.openSession(database: "test", encoding: .protobuf, isStateless: false)
            self.session = TestSession(session, .protobuf, steppedEngine: engine)
            self.plain = try PlainConnection(path: path)
        }
    }

    static let statements = 300

    let seed: UInt64

    /// Whether the engine closes the connections of idle sessions.
    private var closesConnections: Bool { self.seed % 2 == 0 }

    private var hasDefinitions: Bool { self.seed % 5 < 2 }

    func run() throws -> Result {
        var sql = RandomSQL(seed: self.seed)
        let definitions = self.hasDefinitions ? try ComparedDefinitions.forEngine() : .none
        let start = RandomSQL.start + (self.hasDefinitions ? ComparedDefinitions.start : [])
        // Without threads and time, a seed always has the same result, even if the machine is busy.
        let engine = try TestEngine {
            $0.time = { MonotonicInstant(.zero) }
            $0.writeTimeout = .zero
            // Do not cache statements, because plain SQLite compiles them again for each run. A cached statement that
            // is no longer valid would fail only after it has locked the database.
            $0.statementCacheCapacity = 0
            $0.maximumIdleWriters = self.closesConnections ? 1 : 256
            if self.seed % 3 == 0 { $0.callerMayRunSQL = { false } }
            $0.definitions = definitions
        }
        engine.log.change { $0.commitsImmediately = false }
        defer { engine.engine.abandon() }
        let path = "\(engine.directory)-plain"
        defer { for suffix in ["", "-wal", "-shm"] { try? FileManager.default.removeItem(atPath: path + suffix) } }
        var pairs = try (0..<3).map { _ in try Pair(engine, path: path) }
        var result = Result()
        var log: [String] = []
        while result.statements < Self.statements {
            let number = sql.random.below(pairs.count)
            if sql.random.once(in: 200) {
                log.append("\(number): closed")
                pairs[number].session.close()
                pairs[number] = try Pair(engine, path: path)
            }
            var text = result.statements < start.count ? start[result.statements] : sql.statement()
            if self.hasDefinitions { text = ComparedDefinitions.rewrite(text) }
            result.statements += 1
            let pair = pairs[number]
            let statement = self.choose(text, on: pair, &sql)
            if statement.locksDatabase { self.endOtherTransactions(than: pair, in: pairs, &log) }
            if statement.locksDatabase || statement.changesSchema || statement.isPragma || pair.plain.isInTransaction {
                self.readSchema(pair)
            }
            log.append("\(number): \(statement)")
            let (ours, plain) = (self.run(statement, in: pair.session), pair.plain.run(statement))
            if case .failure = plain { result.failures += 1 }
            guard !Self.areSame(ours, plain) else { continue }
            // SQLite has now lost rows that the engine keeps. `RandomMigrationTests` checks such refusals.
            if case .failure(let code, let message) = ours, EngineError(code: code, message: message).refusesDrop {
                break
            }
            result.difference = """
                \(log.suffix(60).joined(separator: "\n"))
                engine: \(ours)
                SQLite: \(plain)
                """
            break
        }
        for pair in pairs { pair.session.close() }
        return result
    }

    /// Returns a statement with random parameters. Its SQL is `text` or, at random, that of a statement that `pair` has
    /// prepared.
    private func choose(_ text: String, on pair: Pair, _ sql: inout RandomSQL) -> RandomStatement {
        var statement = RandomStatement(sql: text, returnsRows: sql.random.chance(70))
        // Outside a transaction, the next statement that uses a table ends this setting. The engine runs reads on
        // another connection, so there the setting lasts until the next write.
        if text.hasPrefix("PRAGMA defer_foreign_keys"), !pair.plain.isInTransaction {
            statement.sql = "PRAGMA foreign_keys"
        }
        // SQLite ignores this in a transaction, but the engine does not.
        let ignored = pair.plain.isInTransaction ? "PRAGMA foreign_keys = 0" : nil
        if sql.random.chance(10), text != ignored { self.prepare(text, on: pair) }
        if sql.random.chance(20), let prepared = pair.prepared.randomElement(using: &sql.random) {
            statement.sql = prepared.sql
            // SQLite may lock the database, or open the snapshot of a transaction, before it notices that a prepared
            // statement is no longer valid. Later statements of the transaction would then have different results. If
            // the engine has closed the session's connection in the meantime, such a statement also resets changes().
            if (!pair.plain.isInTransaction && !self.closesConnections) || pair.plain.isValid(prepared.sql) {
                statement.prepared = (prepared.engine, prepared.plain)
            }
        }
        if statement.sql == ignored { statement = RandomStatement(sql: "PRAGMA foreign_keys = 1", returnsRows: false) }
        statement.parameters = statement.sql.filter { $0 == "?" }.map { _ in sql.value() }
        return statement
    }

    /// Reads the schema on both sides. Otherwise, they may notice an earlier change at different times. The schema
    /// determines whether a statement locks the database, or opens the snapshot of a transaction before it fails. Plain
    /// SQLite also runs PRAGMAs with an old schema.
    private func readSchema(_ pair: Pair) {
        _ = try? pair.session.exec(PlainConnection.missingTable)
        pair.plain.readSchema()
    }

    /// Commits the transaction of another pair that holds the write lock. Otherwise, the next statement of `pair` would
    /// fail. After such a failure, `changes()` returns zero in SQLite. In the engine, it keeps its value, because the
    /// engine does not run the statement.
    private func endOtherTransactions(than pair: Pair, in pairs: [Pair], _ log: inout [String]) {
        for (number, other) in pairs.enumerated() where other !== pair && other.plain.isWriting {
            // COMMIT fails if foreign keys are violated.
            for sql in ["COMMIT", "ROLLBACK"] where other.plain.isWriting {
                log.append("\(number): \(sql)")
                let statement = RandomStatement(sql: sql, returnsRows: false)
                _ = (self.run(statement, in: other.session), other.plain.run(statement))
            }
        }
    }

    private func run(_ statement: RandomStatement, in session: TestSession) -> StatementOutcome {
        let (sql, parameters) = (statement.sql, statement.parameters)
        return self.outcome {
            switch (statement.prepared?.engine, statement.returnsRows) {
            case (let number?, true): .rows(try session.query(number, parameters))
            case (let number?, false): .result(try session.exec(number, parameters))
            case (nil, true): .rows(try session.query(sql, parameters))
            case (nil, false): .result(try session.exec(sql, parameters))
            }
        }
    }

    /// Prepares a statement on both sides. Connections notice changes of the schema at different times, so one side may
    /// reject a statement that the other accepts. The trial does not use such a statement.
    private func prepare(_ text: String, on pair: Pair) {
        // Do not prepare PRAGMAs, because SQLite runs some of them while it compiles them. Do not prepare statements
        // that change the schema either. If such a statement is no longer valid and the database is locked, SQLite and
        // the engine return different errors. A REINDEX that was prepared before there was an index does nothing in
        // plain SQLite, even if there is one now.
        guard !["PRAGMA", "CREATE", "DROP", "ALTER", "REINDEX"].contains(where: text.hasPrefix) else { return }
        let number = pair.plain.prepare(text)
        let statement = try? pair.session.prepare(text)
        switch (number, statement) {
        case (let number?, let statement?): pair.prepared.append((statement.statementID, number, text))
        case (let number?, nil): pair.plain.finalize(number)
        case (nil, let statement?): try? pair.session.finalize(statement.statementID)
        case (nil, nil): break
        }
    }

    private func outcome(_ body: () throws -> StatementOutcome) -> StatementOutcome {
        do {
            return try body()
        } catch let error as EngineError {
            return .failure(code: error.code, message: error.message)
        } catch {
            return .failure(code: 0, message: "\(error)")
        }
    }

    /// Returns `true` if the outcomes are the same. The engine may add an explanation to SQLite's error messages.
    private static func areSame(_ engine: StatementOutcome, _ plain: StatementOutcome) -> Bool {
        guard case .failure(let code, let message) = engine, case .failure(let expected, let prefix) = plain else {
            return engine == plain
        }
        return code == expected && message.hasPrefix(prefix)
    }
}
