import DqliteEngine
import DqliteProtocol

/// Work of a node that takes long, as its report shows it.
struct RunningWork: Sendable {
    let kind: WorkKind
    var database = ""
    /// The number of bytes that are done.
    var done = 0
    var total: Int
    private let start = ContinuousClock.now

    init(_ kind: WorkKind, in database: String = "", total: Int) {
        self.kind = kind
        self.database = database
        self.total = total
    }

    var report: WorkReport {
        WorkReport(
            kind: self.kind, database: self.database, done: UInt64(self.done),
            total: UInt64(max(self.done, self.total)), ageMilliseconds: (.now - self.start).wholeMilliseconds)
    }
}
