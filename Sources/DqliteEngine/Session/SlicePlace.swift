/// Where a slice runs.
enum SlicePlace: Equatable, Sendable {
    /// The lane of the database, for the session that holds the write lock.
    case lane
    /// A pool thread from the client's share.
    case pool(JobKind)
    /// Any pool thread, because the slice only ends an operation, a transaction, or the session, and therefore takes
    /// little time.
    case ending
}
