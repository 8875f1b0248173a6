internal import DqliteRaft

/// Decides how long an operation of a session may run until it is reported as slow.
///
/// An operation is reported again whenever its time has grown tenfold, because the log may have omitted a report.
struct SlowStatement: Sendable {
    private let limit: Duration
    /// The start of the operation that was reported last, and its next limit.
    private var last: (start: Instant, limit: Duration)?

    init(limit: Duration) { self.limit = limit }

    /// Returns the next limit of an operation, or `nil` if there is no operation.
    func limit(ofOperationSince start: Instant?) -> Duration? {
        guard let start else { return nil }
        if let last = self.last, last.start == start { return last.limit }
        return self.limit
    }

    mutating func reported(operationSince start: Instant?) {
        if let start, let limit = self.limit(ofOperationSince: start) { self.last = (start, limit * 10) }
    }
}
