/// How a slice ends, and what the session has to do before the next one.
enum SliceEnd {
    /// Send the response with ``Responder/send(_:)``.
    case finished(Execution.Response)
    /// Wait until the sink accepts more data. See ``ResumeCount``.
    case paused(resumes: Int)
    case waitsForWriteLock(WriterQueue.Ticket)
    /// Continue the operation in another place.
    case moves(SlicePlace)
    case waits(Wait)
    /// Wait until the check of these indexes has got further than `progress`. The statement has not run yet.
    case awaitsIndexes(IndexLedger.Roots, progress: UInt64)

    /// Whether the operation continues only when a thread is free, or much later.
    var givesUpThread: Bool {
        switch self {
        case .moves, .awaitsIndexes: true
        case .finished, .paused, .waitsForWriteLock, .waits: false
        }
    }
}
