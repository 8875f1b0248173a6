import DqliteLog
import DqliteNode
import DqliteRaft
import LogSimulation
import TestSupport

/// A simulated machine, which keeps everything that outlives a process.
final class Host {
    let index: Int
    let logDisk: SimulatedDisk
    let files: DatabaseFiles
    let directory = EngineDirectory()
    var clock: DriftingClock
    /// The running process, or `nil` if there is none.
    var node: Node?
    /// Events for a paused process, or `nil` if the process is not paused.
    private var deferred: [() -> Void]?
    /// The index of the newest entry whose pages a received snapshot may contain.
    private(set) var snapshotThrough = LogIndex.zero
    /// The ID of the data directory on the disks.
    private(set) var identity: DirectoryID
    /// The address at which other nodes reach this machine.
    private(set) var address: String
    private(set) var moves = Moves()
    /// The state of the log when the last process ended, or before the disks lost data.
    private(set) var promisedLog = PromisedLog()
    /// Whether files on the disks were damaged, so that the node may raise an alarm.
    var isDamaged = false
    /// When the node first found its log damaged, while it waits for a leader.
    var waitsForLeaderSince: VirtualTime?
    var hasDamagedModel = false
    var unreadableDatabases: Set<String> = []
    /// Whether the disks have ever lost entries or votes under their current identity.
    private(set) var hasLostData = false
    /// Whether the disks have lost data without getting a new identity, and the node has not caught up yet.
    var reliesOnWitnesses = false
    /// Whether the times of a restore show that rule 47 covers it, whatever the disks of the others contain.
    var isOutsideResidual = false
    /// Whether the files with the pulse were damaged, so that the node may look restored.
    var mayHaveLostPulse = false
    /// The number of restores. Each takes longer than any message to the machine.
    private(set) var restores = 0
    /// The state that the log had saved when the last process ended.
    private var savedWitnessState: WitnessState?
    var lastingFault: LastingFault?
    /// Whether the machine is running, even if the node's process is not.
    var hasPower = true
    /// The longest election timeout with which a process has run on this machine.
    private(set) var promise = Duration.zero

    init(index: Int, seed: UInt64, plan: Plan, clock: DriftingClock) {
        self.index = index
        self.logDisk = SimulatedDisk(seed: seed)
        self.files = DatabaseFiles(disk: SimulatedDisk(seed: seed ^ 0xf11e))
        self.clock = clock
        self.identity = DirectoryID(rawValue: UInt64(index) + 1)
        self.address = "node-\(index + 1)"
        if !plan.usesEngine { self.files.begin(plan.shape) }
    }

    var id: NodeID { NodeID(UInt64(self.index) + 1) }
    var disks: [SimulatedDisk] { [self.logDisk, self.files.disk] }
    var isPaused: Bool { self.deferred != nil }
    var isIntact: Bool { !self.isDamaged && !self.reliesOnWitnesses && self.node?.raft.isRestored != true }

    /// The pulse and the sightings on the disks.
    var witnessState: WitnessState? { self.node.map(\.storage.witnessState) ?? self.savedWitnessState }

    /// Lets other programs take all disk space but this many bytes for the log and for the databases.
    func fillDisks(logCapacity: Int, databaseSpace: Int) {
        self.logDisk.faults.capacity = logCapacity
        self.files.disk.faults.capacity = self.files.disk.usedSpace + databaseSpace
    }

    /// The number of bytes by which the databases can grow.
    var freeSpace: Int { max(0, min(self.files.disk.faults.capacity, 1 << 40) - self.files.disk.usedSpace) }

    /// Replaces the disks with empty ones.
    func replaceDisks(identity: DirectoryID, plan: Plan) {
        for disk in self.disks { disk.files = [:] }
        if !plan.usesEngine { self.files.begin(plan.shape) }
        self.renew(identity)
        self.directory.removeFiles()
        self.snapshotThrough = .zero
        self.promise = .zero
        self.waitsForLeaderSince = nil
        self.promisedLog = PromisedLog()
        (self.isDamaged, self.hasDamagedModel, self.unreadableDatabases) = (false, false, [])
    }

    /// Gives the disks a new identity, whose vote does not count until the node has caught up.
    func renew(_ identity: DirectoryID) {
        self.identity = identity
        self.savedWitnessState = nil
        (self.hasLostData, self.reliesOnWitnesses) = (false, false)
    }

    /// Records that the disks lack entries or votes that the node has promised to keep.
    func lostData() { (self.hasLostData, self.reliesOnWitnesses) = (true, true) }

    /// Restores earlier contents of the disks.
    func restore(_ copies: [[String: [UInt8]]]) {
        for (disk, copy) in zip(self.disks, copies) { disk.files = copy }
        self.restores += 1
        self.savedWitnessState = nil
        self.directory.loseInstallation()
        self.promisedLog.checkpoint = CheckpointProgress()
        self.lostData()
    }

    /// Gives the machine a new address.
    func move(_ number: UInt64) {
        self.address = "node-\(self.id)-\(number)"
        self.moves.add(random: UInt32(truncatingIfNeeded: number))
    }

    /// Records that the database file may have pages of entries up to an index, although the log does not have them.
    func installs(through index: LogIndex) { self.snapshotThrough = max(self.snapshotThrough, index) }

    /// Records the election timeout of a process before it starts.
    func promises(_ timeout: Duration) { self.promise = max(self.promise, timeout) }

    /// Runs a closure for a node. If the node's process is paused, the closure runs when the process resumes.
    func run(_ node: Node, _ body: @escaping () -> Void) {
        guard self.node === node else { return }
        if self.deferred != nil {
            self.deferred?.append { self.run(node, body) }
        } else {
            body()
            node.pump()
        }
    }

    func pause() { if self.node != nil, self.deferred == nil { self.deferred = [] } }

    /// Resumes a paused process. Deferred events are shuffled, because they come from several connections and threads.
    func resume(seed: UInt64) {
        var random = SeededRandom(seed: seed)
        let deferred = (self.deferred ?? []).shuffled(using: &random)
        self.deferred = nil
        for action in deferred { action() }
    }

    /// Ends the process.
    func end() {
        if let node = self.node {
            let lost = self.reliesOnWitnesses ? self.promisedLog.lastIndex : .zero
            self.savedWitnessState = node.storage.witnessState
            self.promisedLog = PromisedLog(node.storage.log)
            self.promisedLog.lastIndex = max(self.promisedLog.lastIndex, lost)
        }
        self.node?.end()
        self.node = nil
        self.deferred = nil
    }
}
