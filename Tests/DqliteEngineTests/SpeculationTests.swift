import Foundation
import TestSupport
import TestTraits
import Testing

@testable import DqliteEngine

/// Leadership is lost at random while batches are in flight. `TRIALS=1000 swift test --filter SpeculationTests` runs
/// more trials.
@Suite("Speculation", .exclusive, .serialized)
struct SpeculationTests {
    static let first = ProcessInfo.processInfo.environment["SEED"].flatMap(UInt64.init) ?? 1
    static let trials = ProcessInfo.processInfo.environment["TRIALS"].flatMap(UInt64.init) ?? sized(20, full: 400)

    @Test(
        "after leadership changes, clients, readers, and followers agree on which writes are committed"
    )
    func trials() async throws {
        var total = SpeculationTrial.Result()
        for seed in Self.first..<Self.first + Self.trials {
            let result = try await onOwnThread { Result { try SpeculationTrial(seed: seed).run() } }.get()
            #expect(result.problems.isEmpty, "seed \(seed)")
            total.reads += result.reads
            total.entries += result.entries
            total.outcomes.merge(result.outcomes, uniquingKeysWith: +)
        }
        // The trials are useful only if each of these outcomes occurs.
        for outcome in [SpeculationTrial.Outcome.acknowledged, .dropped, .unknown] {
            #expect(total.outcomes[outcome] ?? 0 > 0)
        }
        print(
            "speculation: \(Self.trials) trials, \(total.entries) entries, \(total.reads) reads of the committed view,",
            total.outcomes.map { "\($0.value) \($0.key)" }.sorted().joined(separator: ", "))
    }

    #if PlantedDefects
        /// The defects violate rules 4, 6, and 11.
        @Test(
            "the trials detect a planted defect",
            arguments: [EngineDefects.ignoresTerm, .respondsBeforeCommit, .trustsReadOnly])
        func defects(defect: EngineDefects) async {
            for seed in 1...UInt64(400) {
                // A trial that throws an error also detects the defect, because the database may be damaged.
                let isRight = await onOwnThread {
                    let trial = try? SpeculationTrial(seed: seed, logIgnoresTerm: defect == .ignoresTerm) {
                        $0.defects = defect
                    }
                    return (try? trial?.run().problems.isEmpty) ?? false
                }
                if !isRight {
                    print("speculation: seed \(seed) detects defect \(defect.rawValue)")
                    return
                }
            }
            Issue.record("no seed detects the defect")
        }
    #endif
}
