import TortureChecks

extension SimulationPlan {
    /// A case of `PlantedDefect` that needs whole programs.
    struct Defect: Sendable {
        let name: String
        /// Whether a plan has what the defect needs to show. The search skips the other seeds.
        let fits: @Sendable (SimulationPlan) -> Bool
    }

    static let defects: [Defect] = [
        Self.defects("acknowledgesBeforeDurable") { $0.loads.contains(.marks) },
        Self.defects("removesAnyVote") { $0.ordeals == [.damagedMajority] },
        Self.defects("ignoresMoves", "keepsIDAfterRemoval") { $0.ordeals == [.move] },
        Self.defects("needsNoWitness", "supportsAnyLog", "stopsWithoutPulses") { $0.ordeals == [.restoredVoter] },
        Self.defects("ignoresShutdown") { $0.ordeals == [.outages] },
        Self.defects("formsDuringRepair") { $0.ordeals == [.lossOfOthers] },
        Self.defects("leadsWithoutApplying") { $0.ordeals == [.lastingFault] && $0.hasLargeSegments },
        Self.defects("reservesNoSpace", "reservesOnlyWhenApplied") { $0.ordeals == [.fullDisks] },
        Self.defects("confirmsEarlyResponses") { $0.loads.contains(.sql) && $0.hasEarlyResponses },
        Self.defects(
            "keepsProofAfterRestart", "trustsSnapshotBeforeItOpens", "deniesStatementThatRan", "ignoresLastRead",
            "keepsWaitingAfterChange"
        ) { $0.loads.contains(.sql) },
        Self.defects("takesAnyCommitAsProof", "provesOnlySomeErrors") { $0.loads.contains(.sql) && $0.has(.lag) },
        Self.defects("hidesLostSession") { $0.loads.contains(.sql) && $0.has(.disk) },
        Self.defects("selectsByClock", "expiresByClock", "deletesOnlyAfterWrites", "storesOnlyAsLeader") {
            $0.ordeals == [.badDaysOfBackup]
        },
        Self.defects("deletesLastState") { $0.ordeals == [.badDaysOfBackup] && $0.retention == .seconds(5) },
        Self.defects("ignoresFailedRead") { $0.has(.failingReads) },
        Self.defects("ignoresFailedWrite") { $0.has(.failingWrites) },
        Self.defects("repeatsFailedSync") { $0.has(.failingSyncs) && $0.loads.contains(.marks) },
        Self.defects("syncsNoDirectory") { $0.has(.powerFailure) },
        Self.defects("joinsSentRequest", "followerIgnoresIndex") { $0.loads.contains(.reads) && $0.has(.lag) },
        Self.defects("usesAnyVersion") { $0.lanes.contains([.release]) },
    ].flatMap { $0 }

    private static func defects(_ names: String..., fits: @escaping @Sendable (SimulationPlan) -> Bool) -> [Defect] {
        names.map { Defect(name: $0, fits: fits) }
    }

    private func has(_ fault: Fault.Kind) -> Bool { self.lanes.joined().contains(fault) }
}
