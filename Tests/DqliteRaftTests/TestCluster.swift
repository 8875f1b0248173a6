import DqliteRaft
import TestSupport

@testable import struct DqliteRaft.Raft

/// Nodes with simulated disks, and the messages between them. Time passes, messages arrive, and slow disks finish
/// writes only when a test requests it.
final class TestCluster {
    struct Node {
        var raft: Raft
        let storage: TestStorage
        var applied: [Entry] = []
        /// Whether writes become durable only when a test calls `persist(_:)`.
        var diskIsSlow = false
        /// Whether the node can save its pulse and its sightings.
        var savesWitnessState = true
        /// Whether the node imitates release 0.9.0, which neither sends nor saves pulses.
        var isOld = false
        var isRunning = true
        var clock = MonotonicInstant(.zero)
        var readStates: [ReadState] = []
        var offeredSnapshot: SnapshotMetadata?
        var snapshotsNeeded: [NodeID] = []
        var failedPromotion: RaftError?
        var conflict: CommitConflict?
        /// The number of attempts to save the pulse and the sightings.
        var saves = 0
    }

    struct Delivery: Equatable {
        var from: NodeID
        var to: NodeID
        var message: Message
    }

    var nodes: [NodeID: Node] = [:]
    var network: [Delivery] = []
    /// All messages that were sent, including lost ones.
    var sent: [Delivery] = []
    var blocked: Set<[NodeID]> = []
    let settings: RaftSettings
    /// Settings that replace `settings` for individual nodes.
    var ownSettings: [NodeID: RaftSettings] = [:]
    private let seed: UInt64

    init(settings: RaftSettings = RaftSettings(), seed: UInt64 = 1) {
        self.settings = settings
        self.seed = seed
    }

    /// Creates a cluster of voters. `logs` contains the terms of the entries that follow a node's configuration.
    convenience init(voters: Int, logs: [UInt64: [UInt64]] = [:], settings: RaftSettings = RaftSettings()) {
        self.init(settings: settings)
        let configuration = Configuration.voters(voters)
        for id in 1...UInt64(voters) {
            self.add(NodeID(id), TestStorage(configuration, terms: logs[id] ?? []))
        }
    }

    func add(_ id: NodeID, _ storage: TestStorage) {
        self.nodes[id] = Node(raft: self.start(id, storage, at: MonotonicInstant(.zero)), storage: storage)
    }

    private func start(_ id: NodeID, _ storage: TestStorage, at clock: MonotonicInstant) -> Raft {
        Raft(
            id: id, settings: self.ownSettings[id] ?? self.settings,
            start: Raft.Start(
                hardState: storage.hardState, applied: storage.snapshot.index,
                configurations: storage.configurations(through: storage.lastIndex), directory: storage.directory,
                promise: storage.promise, witnessState: storage.witnessState),
            reader: storage, randomness: SeededRandom(seed: self.seed &+ id.rawValue), now: clock)
    }

    subscript(id: UInt64) -> Node {
        _read { yield self.nodes[NodeID(id)]! }
        _modify { yield &self.nodes[NodeID(id)]! }
    }

    /// Performs the actions of a node until there are none left.
    func process(_ id: NodeID) {
        while var node = self.nodes[id], node.isRunning {
            let ready = node.raft.ready()
            defer { self.nodes[id] = node }
            for var envelope in ready.messages {
                if node.isOld { envelope.message.report = envelope.message.report.withoutPulses }
                let delivery = Delivery(from: id, to: envelope.to, message: envelope.message)
                self.network.append(delivery)
                self.sent.append(delivery)
            }
            node.applied += ready.committedEntries
            if let last = ready.committedEntries.last { node.raft.applied(through: last.index) }
            node.readStates += ready.readStates
            node.snapshotsNeeded += ready.snapshotsNeeded
            node.offeredSnapshot = ready.snapshot ?? node.offeredSnapshot
            node.failedPromotion = ready.failedPromotion ?? node.failedPromotion
            node.conflict = ready.conflict ?? node.conflict
            if let state = ready.witnessState {
                let succeeds = node.savesWitnessState && !node.isOld
                if succeeds { node.storage.witnessState = state }
                node.raft.savedWitnessState(succeeded: succeeds)
                node.saves += 1
            }
            if let write = ready.write { node.storage.submit(write) }
            if !node.diskIsSlow { Self.persistAll(&node) }
            if ready.isEmpty { return }
        }
    }

    private static func persistAll(_ node: inout Node) {
        while let number = node.storage.performFirst() { node.raft.persisted(through: number) }
    }

    func persist(_ id: NodeID) {
        guard var node = self.nodes[id] else { return }
        Self.persistAll(&node)
        self.nodes[id] = node
        self.process(id)
    }

    func step(_ message: Message, from: UInt64, to: UInt64) {
        self.nodes[NodeID(to)]?.raft.step(message, from: NodeID(from))
        self.process(NodeID(to))
    }

    /// Delivers the oldest message, or drops it if its recipient is unreachable.
    func deliverFirst() {
        var delivery = self.network.removeFirst()
        if self.nodes[delivery.to]?.isOld == true { delivery.message.report = delivery.message.report.withoutPulses }
        guard !self.blocked.contains([delivery.from, delivery.to]), self.nodes[delivery.to]?.isRunning == true else {
            return
        }
        self.nodes[delivery.to]?.raft.step(delivery.message, from: delivery.from)
        self.process(delivery.to)
    }

    /// Delivers messages until none are left.
    func deliver() {
        for id in self.nodes.keys.sorted() { self.process(id) }
        var count = 0
        while !self.network.isEmpty, count < 100_000 {
            self.deliverFirst()
            count += 1
        }
    }

    func tick(_ id: UInt64, times: Int = 1) {
        for _ in 0..<times {
            guard self[id].isRunning else { return }
            self[id].clock = self[id].clock + self.settings.tickInterval
            self[id].raft.tick(now: self[id].clock)
            self.process(NodeID(id))
        }
    }

    /// Advances the time on all nodes, and delivers all messages after each tick.
    func run(ticks: Int) {
        for _ in 0..<ticks {
            for id in self.nodes.keys.sorted() { self.tick(id.rawValue) }
            self.deliver()
        }
    }

    /// Lets the election timeouts of all nodes pass, starts an election on a node, and delivers all messages.
    func elect(_ id: UInt64) {
        for other in self.nodes.keys { self.forgetLeader(other) }
        self[id].raft.campaign(.preVote)
        self.deliver()
    }

    /// Lets an election timeout pass on a node without contact with the leader. Does nothing if the node is the leader.
    func forgetLeader(_ id: NodeID) {
        guard var node = self.nodes[id], node.raft.role != .leader else { return }
        node.clock = node.clock + self.settings.tickInterval * (self.settings.electionTicks + 1)
        node.raft.contactSince = node.raft.contactSince ?? node.raft.now
        node.raft.now = node.clock
        self.nodes[id] = node
    }

    func isolate(_ id: NodeID) {
        for other in self.nodes.keys where other != id {
            self.blocked.insert([id, other])
            self.blocked.insert([other, id])
        }
    }

    func crash(_ id: UInt64, after count: Int = 0) {
        self[id].storage.crash(after: count)
        self[id].isRunning = false
        self[id].applied = []
    }

    /// Starts a node again.
    ///
    /// - Parameter disk: The new disk of the node, or `nil` to keep the current one.
    func restart(_ id: UInt64, with disk: TestStorage? = nil) {
        let storage = disk ?? self[id].storage
        var node = Node(raft: self.start(NodeID(id), storage, at: self[id].clock), storage: storage)
        node.clock = self[id].clock
        self.nodes[NodeID(id)] = node
    }
}

extension DataReport {
    fileprivate var withoutPulses: DataReport {
        var report = self
        (report.pulse, report.isVoter, report.isStopping, report.dismisses) = (nil, false, false, false)
        for position in report.sightings.indices { report.sightings[position].pulse = 0 }
        return report
    }
}
