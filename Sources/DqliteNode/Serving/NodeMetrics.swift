import DqliteProtocol
import Metrics
import NIOCore
import Synchronization

/// Counts the connections, requests, bytes, and waits of a node, for swift-metrics and for `/metrics`. Use the same
/// instance as long as the node runs, because looking up a metric by its labels is slow.
final class NodeMetrics: Sendable {
    /// A counter whose value can be read.
    final class Tally: Sendable {
        private let counter: Counter?
        private let total = Atomic<Int64>(0)

        init(_ counter: Counter? = nil) { self.counter = counter }

        var value: Int64 { self.total.load(ordering: .relaxed) }

        func increment(by amount: Int64 = 1) {
            self.counter?.increment(by: amount)
            self.total.wrappingAdd(amount, ordering: .relaxed)
        }
    }

    /// A timer whose histogram can be read.
    final class Durations: Sendable {
        /// The upper bounds of all buckets except the last one, in nanoseconds.
        static let bounds: [Int64] = [100_000, 1_000_000, 10_000_000, 100_000_000, 1_000_000_000, 10_000_000_000]

        private let timer: Timer
        private let isKept: Bool
        /// The sum of the durations. With 1,000 concurrent requests, an integer would overflow after 107 days.
        private let nanoseconds = Atomic<Double>(0)
        let buckets = (0...Durations.bounds.count).map { _ in Tally() }

        fileprivate init(_ timer: Timer, isKept: Bool) {
            self.timer = timer
            self.isKept = isKept
        }

        /// The sum of the durations, in seconds.
        var seconds: Double { self.nanoseconds.load(ordering: .relaxed) / 1e9 }

        func record(nanoseconds: Int64) {
            self.timer.recordNanoseconds(nanoseconds)
            guard self.isKept else { return }
            var (isAdded, sum) = (false, self.nanoseconds.load(ordering: .relaxed))
            while !isAdded {
                (isAdded, sum) = self.nanoseconds.weakCompareExchange(
                    expected: sum, desired: sum + Double(nanoseconds), ordering: .relaxed)
            }
            self.buckets[Self.bounds.firstIndex { nanoseconds <= $0 } ?? Self.bounds.count].increment()
        }
    }

    /// The finished requests of one kind, and the time from their arrival to the response.
    final class Requests: Sendable {
        fileprivate let count: Counter
        let failures: Tally
        let durations: Durations

        fileprivate init(_ kind: RequestKind, keepsDurations: Bool) {
            let dimensions = [("kind", "\(kind)")]
            self.count = Counter(label: "dqlite_node_requests", dimensions: dimensions)
            self.failures = Tally(Counter(label: "dqlite_node_requests_failed", dimensions: dimensions))
            self.durations = Durations(
                Timer(label: "dqlite_node_request_duration", dimensions: dimensions), isKept: keepsDurations)
        }
    }

    let accepted = Tally(Counter(label: "dqlite_node_connections_accepted"))
    /// Connections that were closed because there were too many, or because the node was shutting down.
    let rejected = Tally(Counter(label: "dqlite_node_connections_refused"))
    /// Writes that were refused because of an overload.
    let refusedWrites = Tally(Counter(label: "dqlite_node_writes_refused"))
    let openCount = Atomic<Int>(0)
    private let open = Meter(label: "dqlite_node_connections_open")
    let requests: [RequestKind: Requests]
    /// The bytes of Raft's messages and snapshots that the node has sent.
    let replicationBytes = Tally(Counter(label: "dqlite_node_replication_sent_bytes"))
    let backupBytes = Tally(Counter(label: "dqlite_node_continuous_backup_sent_bytes"))
    let logSyncs: Durations
    let lockWaits: Durations

    /// Whether anything can read the figures of requests. If not, the shortest reads save the time for them.
    let countsRequests: Bool

    /// - Parameter keepsDurations: Whether to fill the buckets, which only `/metrics` reads.
    init(keepsDurations: Bool = false) {
        self.requests = Dictionary(
            uniqueKeysWithValues: RequestKind.allCases.map { ($0, Requests($0, keepsDurations: keepsDurations)) })
        self.logSyncs = Durations(Timer(label: "dqlite_node_log_sync_duration"), isKept: keepsDurations)
        self.lockWaits = Durations(Timer(label: "dqlite_node_write_lock_wait"), isKept: keepsDurations)
        self.countsRequests = keepsDurations || !(MetricsSystem.factory is NOOPMetricsHandler)
    }

    func connectionAccepted() { self.accepted.increment() }

    func connectionsChanged(count: Int) {
        self.open.set(count)
        self.openCount.store(count, ordering: .relaxed)
    }

    /// - Parameter kind: The kind of the request, or `nil` if the node does not know it.
    func requestFinished(_ kind: RequestKind?, since start: NIODeadline, failed: Bool) {
        guard self.countsRequests, let requests = kind.flatMap({ self.requests[$0] }) else { return }
        let nanoseconds = (NIODeadline.now() - start).nanoseconds
        requests.count.increment()
        if failed { requests.failures.increment() }
        requests.durations.record(nanoseconds: nanoseconds)
    }
}
