import DqliteProtocol
import Metrics
import NIOCore
import Synchronization

/// Counts the connections and requests of a node, for swift-metrics and for `/metrics`. Use the same instance as long
/// as the node runs, because looking up a metric by its labels is slow.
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

    /// The finished requests of one kind, and the time from their arrival to the response.
    final class Requests: Sendable {
        /// The upper bounds of all buckets except the last one, in nanoseconds.
        static let bounds: [Int64] = [100_000, 1_000_000, 10_000_000, 100_000_000, 1_000_000_000, 10_000_000_000]

        fileprivate let count: Counter
        fileprivate let duration: Timer
        let failures: Tally
        /// The sum of the durations. With 1,000 concurrent requests, an integer would overflow after 107 days.
        private let nanoseconds = Atomic<Double>(0)
        let buckets = (0...Requests.bounds.count).map { _ in Tally() }

        fileprivate init(_ kind: AnyRequestKind) {
            let dimensions = [("kind", "\(kind)")]
            self.count = Counter(label: "dqlite_node_requests", dimensions: dimensions)
            self.failures = Tally(Counter(label: "dqlite_node_requests_failed", dimensions: dimensions))
            self.duration = Timer(label: "dqlite_node_request_duration", dimensions: dimensions)
        }

        /// The sum of the durations, in seconds.
        var seconds: Double { self.nanoseconds.load(ordering: .relaxed) / 1e9 }

        func add(nanoseconds: Int64) {
            var (isAdded, sum) = (false, self.nanoseconds.load(ordering: .relaxed))
            while !isAdded {
                (isAdded, sum) = self.nanoseconds.weakCompareExchange(
                    expected: sum, desired: sum + Double(nanoseconds), ordering: .relaxed)
            }
        }
    }

    let accepted = Tally(Counter(label: "dqlite_node_connections_accepted"))
    /// Connections that were closed because there were too many, or because the node was shutting down.
    let rejected = Tally(Counter(label: "dqlite_node_connections_refused"))
    /// Writes that were refused because of an overload.
    let refusedWrites = Tally(Counter(label: "dqlite_node_writes_refused"))
    let openCount = Atomic<Int>(0)
    private let open = Meter(label: "dqlite_node_connections_open")
    let requests = Dictionary(uniqueKeysWithValues: AnyRequestKind.allCases.map { ($0, Requests($0)) })

    private let keepsDurations: Bool
    /// Whether anything can read the figures of requests. If not, the shortest reads save the time for them.
    let countsRequests: Bool

    /// - Parameter keepsDurations: Whether to fill the buckets, which only `/metrics` reads.
    init(keepsDurations: Bool = false) {
        self.keepsDurations = keepsDurations
        self.countsRequests = keepsDurations || !(MetricsSystem.factory is NOOPMetricsHandler)
    }

    func connectionAccepted() { self.accepted.increment() }

    func connectionsChanged(count: Int) {
        self.open.set(count)
        self.openCount.store(count, ordering: .relaxed)
    }

    /// - Parameter kind: The kind of the request, or `nil` if the node does not know it.
    func requestFinished(_ kind: AnyRequestKind?, since start: NIODeadline, failed: Bool) {
        guard self.countsRequests, let requests = kind.flatMap({ self.requests[$0] }) else { return }
        let nanoseconds = (NIODeadline.now() - start).nanoseconds
        requests.count.increment()
        if failed { requests.failures.increment() }
        requests.duration.recordNanoseconds(nanoseconds)
        guard self.keepsDurations else { return }
        requests.add(nanoseconds: nanoseconds)
        requests.buckets[Requests.bounds.firstIndex { nanoseconds <= $0 } ?? Requests.bounds.count].increment()
    }
}
