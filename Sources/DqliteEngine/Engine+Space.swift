package import DqliteRaft
internal import Synchronization

/// The disk space of a node (rule 21).
extension Engine {
    /// Hands out the free space of the disk.
    package var space: SpaceLedger { self.parts.space }

    /// Begins the checkpoints that let the log remove the entries up to `index`. Does not block.
    package func hastenCheckpoints(through index: LogIndex) {
        #if PlantedDefects
            if self.space.ignoresEntries.load(ordering: .relaxed) { return }
        #endif
        self.clock.perform { [weak self] in
            guard let self, self.state.withLock({ $0.closeReason == nil }) else { return }
            // After a start, the files may be complete although no checkpoint has said so.
            self.releaseEntries()
            for database in self.openDatabases {
                let oldest = database.state.withLock { $0.checkpoint.isFailing ? nil : $0.checkpoint.oldestUnsaved }
                if let oldest, oldest <= index { database.hastenCheckpoint() }
            }
        }
    }
}

extension SpaceLedger {
    /// Creates the ledger of an engine.
    convenience init(
        _ configuration: EngineConfiguration, in directory: String, clock: AlarmClock,
        _ replicator: any Replicator, damaged: DamagedDatabases
    ) {
        let node = Node(
            freeSpace: { [freeSpace = configuration.freeSpace] in freeSpace(directory) }, now: { clock.now },
            log: { [weak replicator] needed in
                // The log also keeps the entries that a damaged database has skipped.
                let oldest = [needed, damaged.oldestSkipped].compactMap(\.self).min()
                return replicator?.footprint(needing: oldest) ?? LogFootprint()
            }, skips: { damaged[$0] != nil }, lacksSpace: { [weak replicator] in replicator?.reclaimSpace() })
        self.init(directory: directory, memoryPages: configuration.memoryPages, node: node)
        #if PlantedDefects
            let isPlanted = !configuration.defects.isDisjoint(with: [.reservesNoSpace, .reservesOnlyWhenApplied])
            self.ignoresEntries.store(isPlanted, ordering: .relaxed)
        #endif
    }
}
