import DqliteEngine
import DqliteLog
import DqliteRaft
import NIOCore
import NIOPosix

extension DqliteNodeConfiguration {
    /// Returns the configuration of a node's engine with databases in `directory`.
    func engine(of id: NodeID, in directory: String) -> EngineConfiguration {
        var engine = EngineConfiguration(directory: directory)
        engine.processors = max(1, System.coreCount)
        engine.writeTimeout = self.timeouts.write
        engine.maximumDatabases = self.limits.databases
        if self.storage.maximumSQLMemory > 0 { engine.idleMemory = self.storage.maximumSQLMemory / 16 * 3 }
        engine.maximumIdleDatabases = self.fewOpenDatabases ?? max(2, engine.idleMemory / (768 << 10))
        engine.maximumRestingDatabases = self.fewOpenDatabases.map { $0 - 1 } ?? 4 * engine.maximumIdleDatabases
        engine.callerMayRunSQL = { !PeerEventLoop.isSharedWithCaller }
        engine.batchesInFlight = self.storage.batchesInFlight
        engine.maximumTransactionSize = self.storage.maximumTransactionSize
        engine.maximumEntrySize = self.storage.maximumEntrySize
        engine.memoryPages = max(1, min(engine.memoryPages, self.storage.hardMemoryLimit / 4 / 4096))
        engine.pacesGroups = self.storage.chosen.batchesInFlight == nil
        engine.temporarySizeGrows = self.storage.chosen.maximumTemporarySize == nil
        engine.maximumStatementDuration = self.storage.maximumStatementDuration
        engine.maximumTransactionDuration = self.storage.maximumTransactionDuration
        engine.transactionIdleLimit = self.storage.transactionIdleLimit
        engine.respondsEarly = self.storage.earlyResponses
        engine.softMemoryLimit = self.storage.softMemoryLimit
        engine.hardMemoryLimit = self.storage.hardMemoryLimit
        engine.maximumStatementMemory = self.storage.maximumStatementMemory
        engine.maximumConnectionMemory = self.storage.maximumConnectionMemory
        engine.maximumTemporarySize = self.storage.maximumTemporarySize
        engine.slowStatement = min(self.storage.slowStatement, .seconds(365 * 86_400))
        // An ID from another member, or from before a restart, must not name a session of this engine.
        engine.sessionNumberBase = .random(in: (1 << 44)..<(15 << 44))
        // A checkpoint delays the syncs of the log, which a majority hides only if each node has its own moment. The
        // golden ratio keeps the shares of small IDs far apart.
        let share = 1 - Double((id.rawValue &* 0x9e37_79b9_7f4a_7c15) >> 48) / Double(4 << 16)
        engine.checkpointPages = Int((Double(min(self.storage.checkpointPages, 1 << 40)) * share).rounded(.up))
        let postponed = Double(min(self.log.maximumLogSize / 4 / 4096, engine.postponedPages)) * share
        engine.postponedPages = self.storage.chosen.checkpointPages == nil ? Int(postponed) : 0
        engine.checkpointIdleLimit = self.storage.checkpointIdleLimit * share
        return engine
    }

    /// The configuration of the log.
    var log: LogConfiguration {
        var log = LogConfiguration()
        log.maximumLogSize = self.smallLogSize ?? self.storage.maximumLogSize
        log.segmentSize = self.storage.logSegmentSize
        // A commit group ends when it reaches the maximum transaction size, so its last transaction can make it almost
        // twice as large. The factor 3 also leaves space for headers.
        log.maximumBatchSize = max(log.maximumBatchSize, 3 * self.storage.maximumEntrySize)
        return log
    }

    /// The settings for Raft, with two ticks for each heartbeat.
    var raft: RaftSettings {
        var settings = RaftSettings()
        settings.tickInterval = self.consensus.heartbeatInterval / 2
        settings.heartbeatTicks = 2
        settings.electionTicks = Int((self.consensus.electionTimeout / settings.tickInterval).rounded(.up))
        settings.catchUpTicks = Int((Duration.seconds(50) / settings.tickInterval).rounded(.up))
        settings.pacesCatchUp = true
        settings.shortensPromises = true
        settings.leases = self.consensus.leases
        settings.maximumEntrySize = min(self.log.maximumBatchSize, Int(Int32.max))
        return settings
    }

    /// How long the node does not vote for another node after it has received a message from a leader.
    var promise: Duration { self.raft.tickInterval * self.raft.electionTicks }

    /// Returns `true` if a node with this ID and an empty data directory creates a cluster of its own.
    func bootstraps(as id: UInt64) -> Bool {
        switch self.start {
        case .automatic: id == 1 || id == Self.bootstrapID
        case .bootstrap: true
        case .wait, .join, .members, .membersNamed: false
        }
    }

    var hasBackupLocation: Bool { self.continuousBackup.isEnabled || self.backups.directory != nil }

    /// Whether the node accepts connections. It does not if nothing has asked for an address, or for other nodes.
    package var opensPort: Bool {
        !self.lacksAddress || self.advertisedAddress != nil || self.listeningSocket != nil
            || !self.bootstraps(as: self.id ?? 1)
    }

    /// The ID that dqlite gives to the node that creates a cluster.
    static let bootstrapID: UInt64 = 0x2dc1_7185_8c31_55be

    /// The address under which the other members know this node.
    var ownAddress: String { (self.advertisedAddress ?? self.address).description }

    var eventLoops: any EventLoopGroup { self.eventLoopGroup ?? MultiThreadedEventLoopGroup.singleton }
}

extension DqliteNodeConfiguration.Start {
    /// The addresses of the nodes whose cluster this node joins. Empty if it joins none.
    var addressesToJoin: [String] {
        if case .join(let addresses, _) = self { addresses.map(\.description) } else { [] }
    }

    /// The role of a node that joins a cluster.
    var roleToJoin: Configuration.Role { if case .join(_, let role) = self { role.server } else { .voter } }
}
