import DqliteEngine
import DqliteNode
import DqliteRaft

/// The database to which a node applies its log: a model of the engine, or the engine itself.
protocol NodeDatabase: AnyObject {
    /// The node that owns the database. Set it before any other call.
    var node: Node! { get set }
    /// The index of the last applied entry.
    var applied: LogIndex { get }
    /// Whether the database can be read. All entries whose pages the file may contain must be applied first (rule 22).
    var isOpen: Bool { get }
    /// The account of the disk's free space, or `nil` if the database keeps none.
    var space: SpaceLedger? { get }
    /// The reason why the next entry waits, or `nil` if it does not.
    var obstacle: String? { get }

    /// Starts periodic work.
    func run()
    /// Processes pending work.
    func pump()
    /// Adds a committed entry or a change of leadership. The database processes them in order.
    func add(_ item: Applier.Item)
    /// The term in which the database accepts writes, or `nil` if it accepts none. It accepts writes only after it has
    /// applied all entries of earlier terms.
    var servingTerm: Term? { get }
    /// Stops admitting transactions before a leadership transfer.
    func pauseWrites()
    /// Whether all writes are finished.
    var isQuiet: Bool { get }
    /// Admits transactions again.
    func resumeWrites()

    /// Runs a transaction that writes.
    func run(_ request: Request)
    /// Runs a read on the leader, under its lease if it has one.
    func readByLease(_ request: Request)
    /// Runs a read on the applied state, and counts an event with the given name.
    func serve(_ request: Request, _ how: String)

    /// The number of bytes of a snapshot that one operation reads or writes.
    var chunkSize: Int { get }
    /// Starts to read the files for a snapshot, which have all entries up to `start` (X0 of rule 25). Returns `nil` if
    /// that is not possible now.
    func beginSnapshot() -> (start: LogIndex, source: any SnapshotSource)?
    /// Closes the database before a snapshot replaces its file.
    func prepareForInstall()
    /// Opens the database after a snapshot has replaced its file.
    func install(_ snapshot: DatabaseFiles.Snapshot) throws
    /// Checks that the pages are the same as on other nodes that have applied the same entries.
    func check()
    /// Returns a description of what the database still lacks, or `nil` if it has all entries up to `committed`. Call
    /// this after all faults have stopped.
    func difference(at committed: LogIndex) -> String?
    /// Checks the whole contents once the cluster has recovered.
    func checkAtEnd()
    /// Handles the end of the process.
    func end()
}

extension NodeDatabase {
    var space: SpaceLedger? { nil }
    var obstacle: String? { nil }
}
