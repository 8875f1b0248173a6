import Foundation
import TestSupport
import TestTraits
import Testing

/// Sessions must behave like connections of plain SQLite. `TRIALS=4000 scripts/test --filter ComparisonTests` runs more
/// than a million statements.
@Suite("Comparison with plain SQLite", .exclusive, .serialized)
struct ComparisonTests {
    static let first = ProcessInfo.processInfo.environment["SEED"].flatMap(UInt64.init) ?? 1
    static let trials = ProcessInfo.processInfo.environment["TRIALS"].flatMap(UInt64.init) ?? sized(4, full: 100)

    @Test("random statements in several sessions have the same results as in plain SQLite")
    func trials() async throws {
        var (statements, failures) = (0, 0)
        for seed in Self.first..<Self.first + Self.trials {
            let result = try await onOwnThread { Result { try ComparisonTrial(seed: seed).run() } }.get()
            statements += result.statements
            failures += result.failures
            if let difference = result.difference { Issue.record("seed \(seed):\n\(difference)") }
        }
        print("comparison: \(statements) statements, of which \(failures) failed on both sides")
        // If most statements failed, the trials would test little.
        #expect(failures < statements / 2)
    }
}
