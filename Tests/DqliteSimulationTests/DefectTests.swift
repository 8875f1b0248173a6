import TestSupport
import TestTraits
import Testing

@testable import DqliteSimulation

/// Tests that the simulation finds planted defects. This suite contains only the defects that most seeds reveal.
/// `scripts/simulate --defects` covers all of them.
///
/// The tests run one at a time to leave processor cores for other tests.
@Suite(.exclusive, .serialized) struct DefectTests {
    @Test(
        arguments: [
            .syncsNothing, .forgetsVotes, .pagesBeforeIntent, .opensBeforeIntent, .doneBeforeSync, .keepsIdentity,
        ] as [Defect])
    func simulationFindsDefect(_ defect: Defect) async {
        let search = await onOwnThread { DefectSearch(defect, seeds: 100) }
        #expect(search.found != nil)
        #expect(
            search.unexpected?.violation == nil, "seed \(search.unexpected?.seed ?? 0) also fails without the defect")
    }

    @Test(arguments: [.doneBeforeSync] as [Defect])
    func simulationFindsDefectWithTheEngine(_ defect: Defect) async {
        let search = await onOwnThread { DefectSearch(defect, seeds: 100, usesEngine: true) }
        #expect(search.found != nil)
        #expect(
            search.unexpected?.violation == nil, "seed \(search.unexpected?.seed ?? 0) also fails without the defect")
    }

    #if PlantedDefects
        @Test(arguments: [.acknowledgesBeforeDurable, .usesCommittedConfiguration] as [Defect])
        func simulationFindsDefectPlantedInRaft(_ defect: Defect) async { await self.simulationFindsDefect(defect) }

        @Test(
            arguments: [
                .needsNoWitness, .supportsAnyLog, .stopsWithoutPulses, .pulsesWithoutRound, .ignoresShutdown,
                .keepsShutdownPulse, .silentWhenDamaged, .answersWithEmptyLog,
            ] as [Defect])
        func drillFindsDefect(_ defect: Defect) async { await self.simulationFindsDefect(defect) }

        @Test(
            arguments: [.leaseJudgedAtTick, .overlayBeforeOwnEntry, .checkpointBeyondDurable, .snapshotWithoutIntent]
                as [Defect])
        func simulationFindsDefectPlantedInTheDriver(_ defect: Defect) async {
            await self.simulationFindsDefect(defect)
        }

        @Test(arguments: [.respondsBeforeCommit, .releasesTooMuch, .trustsReadOnly, .skipsVerification] as [Defect])
        func simulationFindsDefectPlantedInTheEngine(_ defect: Defect) async {
            await self.simulationFindsDefectWithTheEngine(defect)
        }
    #endif

    /// The reduced run must fail with the same violation whenever it is repeated.
    @Test func failedRunsAreReduced() async {
        let (shrunk, repeated) = await onOwnThread { () -> (ShrunkFailure, Trial.Result) in
            var trial = Trial(seed: 1, defect: .respondsBeforeCommit)
            let shrunk = ShrunkFailure(
                trial.run(), reduction: Reduction(), defect: .respondsBeforeCommit, usesEngine: false,
                limit: .seconds(60))
            var smaller = Trial(seed: 1, reduction: shrunk.reduction, defect: .respondsBeforeCommit)
            return (shrunk, smaller.run())
        }
        #expect(shrunk.reduction.without.count > 3)
        #expect(repeated.violation == shrunk.result.violation)
        #expect(repeated.violation != nil)
    }
}
