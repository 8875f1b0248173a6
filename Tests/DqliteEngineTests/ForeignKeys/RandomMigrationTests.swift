import DqliteProtocol
import Foundation
import TestSupport
import TestTraits
import Testing

@testable import DqliteEngine

/// `TRIALS=5000 scripts/test --filter RandomMigrationTests` runs more seeds, and `SEED` names the first one.
@Suite(.exclusive, .serialized) struct RandomMigrationTests {
    static let first = ProcessInfo.processInfo.environment["SEED"].flatMap(UInt64.init) ?? 1
    static let trials = ProcessInfo.processInfo.environment["TRIALS"].flatMap(UInt64.init) ?? sized(30, full: 1000)

    @Test func commitFailsIfDropTableHasCostRows() async throws {
        var outcomes: [RandomMigration.Outcome] = []
        for seed in Self.first..<Self.first + Self.trials {
            let trial = try await onOwnThread { Result { try Self.trial(seed: seed) } }.get()
            outcomes += trial.outcomes
            if let difference = trial.difference { Issue.record("seed \(seed): \(difference)") }
        }
        let (committed, refused) = (outcomes.count { $0 == .succeeds }, outcomes.count { $0 == .losesRows })
        print("migrations: \(outcomes.count), of which \(committed) committed, and \(refused) would have lost rows")
        if Self.trials >= 30 { #expect(committed > outcomes.count / 4 && refused > outcomes.count / 20) }
    }

    private static func trial(seed: UInt64) throws -> (outcomes: [RandomMigration.Outcome], difference: String?) {
        let engine = try TestEngine()
        let session = try engine.session("test", .protobuf)
        var migration = try RandomMigration(seed: seed)
        migration.createTables()
        var (log, outcomes) = (migration.statements, [RandomMigration.Outcome]())
        try session.exec(log.joined(separator: "; "))
        for _ in 0..<4 {
            let scope = migration.random.pick(RandomMigration.Scope.allCases)
            try migration.migrate(in: scope)
            log += ["-- \(scope)"] + migration.statements
            let outcome = Self.run(migration.statements, in: scope, way: migration.random.below(4), session)
            _ = try? session.exec("ROLLBACK")
            try migration.end(isRefused: outcome == .losesRows)
            outcomes.append(migration.outcome)
            let isSame =
                try session.content(of: migration.schema) == migration.actual.content(of: migration.schema)
                && session.query("PRAGMA foreign_keys").rows == [[.integer(migration.sessionHasKeys ? 1 : 0)]]
            guard outcome == migration.outcome, isSame else {
                let problem = "\(outcome) instead of \(migration.outcome), with \(isSame ? "the same" : "other") rows"
                return (outcomes, ([problem] + log).joined(separator: ";\n"))
            }
            // Outside of a transaction, the first steps remain, and their tables are not made for another migration.
            if scope == .none, outcome != .succeeds { break }
        }
        return (outcomes, nil)
    }

    private static func run(
        _ statements: [String], in scope: RandomMigration.Scope, way: Int, _ session: TestSession
    ) -> RandomMigration.Outcome {
        do {
            switch way {
            case _ where scope == .batch: try session.batch(statements.filter { $0 != "BEGIN" && $0 != "COMMIT" })
            case 0 where !statements.isEmpty: try session.exec(statements.joined(separator: "; "))
            case 1: for sql in statements { try session.exec(session.prepare(sql).statementID) }
            case 2: for sql in statements { _ = try session.query(sql) }
            default: for sql in statements { try session.exec(sql) }
            }
            return .succeeds
        } catch {
            let error = error as? EngineError
            return error?.refusesDrop == true ? .losesRows : .fails(code: error?.code ?? 0)
        }
    }
}
