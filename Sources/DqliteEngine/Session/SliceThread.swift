/// The thread on which a slice runs, which determines what the slice may do.
enum SliceThread {
    /// The caller's thread, which must not block. It finds compiled statements and requests the write lock, but runs no
    /// SQL.
    case caller
    /// A pool thread from the client's share, which runs this query.
    case pool(RunningQuery)
    /// A pool thread that ends an operation or the session, outside of the client's share of the threads.
    case ending
    /// A thread that only compiles statements, and begins and ends transactions.
    case preparation
    case lane
    /// The caller's thread, while it keeps the lane from running anything else; see ``Lane/enter()``.
    case callerInLane
    /// The same for a thread that may run whatever the lane's own thread would; see ``RequestContext/lendsThread``.
    case lentToLane
    /// A thread that reports a commit, or that this node is still the leader. It sends responses, but runs no SQL.
    case completion

    /// Whether the thread may compile a statement, which can take long and wait for the disk.
    var mayCompile: Bool {
        switch self {
        case .pool, .ending, .preparation: true
        case .caller, .lane, .callerInLane, .lentToLane, .completion: false
        }
    }
}
