import DqliteEngine
import DqliteNode
import DqliteRaft
import DqliteThreads

/// The database to which a node applies its log: a model of the engine, or the engine itself.
protocol NodeDatabase: DriverEngine {
    var node: Node { get }
    /// Opens the files, which have all entries up to `applied` or can get them from the log.
    func open(applied: LogIndex) throws -> any ApplierEngine
    /// Closes the database, because the process ends or a snapshot replaces the files.
    func close()
    /// Whether the database can be read. All entries whose pages the file may contain must be applied first (rule 22).
    var isOpen: Bool { get }
    /// Processes pending work.
    func pump()
    /// Stops admitting transactions before a leadership transfer.
    func beginPause()
    /// Whether all writes are finished.
    var isQuiet: Bool { get }

    /// Runs a transaction that writes.
    func run(_ request: Request)
    /// Runs a read on the leader, under its lease if it has one.
    func readByLease(_ request: Request)
    /// Runs a read on the applied state, and counts an event with the given name.
    func serve(_ request: Request, _ how: String)
    /// Starts to read the files for a snapshot, which have all entries up to `start` (X0 of rule 25). Returns `nil` if
    /// that is not possible now.
    func beginSnapshot() -> (start: LogIndex, source: any SnapshotSource)?

    /// Checks that the pages are the same as on other nodes that have applied the same entries.
    func check()
    /// Returns a description of what the database still lacks, or `nil` if it has all entries up to `committed`. Call
    /// this after all faults have stopped.
    func difference(at committed: LogIndex) -> String?
    /// Checks the whole contents once the cluster has recovered.
    func checkAtEnd()
}

extension NodeDatabase {
    var cluster: Cluster { self.node.cluster }
    /// The index of the last applied entry.
    var applied: LogIndex { self.node.driver.applier.applied }

    func pauseWrites(
        grace: Duration, atMost limit: Duration, on threads: ThreadOwner, completion: @escaping @Sendable (Bool) -> Void
    ) {
        let end = self.cluster.now + VirtualTime(limit)
        func poll() {
            if self.isQuiet || self.cluster.now >= end { return completion(self.isQuiet) }
            self.node.after(.milliseconds(2), poll)
        }
        self.beginPause()
        poll()
    }
}
