import DqliteProtocol
import Synchronization

/// The metrics of a node in the text format of Prometheus.
struct PrometheusText {
    private(set) var text = ""

    init(_ report: NodeReport, _ metrics: NodeMetrics?, further: [Figure] = []) {
        for figure in Figure.all + further {
            self.begin(figure.label, "gauge", figure.help)
            for (member, value) in figure.samples(report) {
                self.add(figure.label, member.map { [("member", $0)] } ?? [], value)
            }
        }
        guard let metrics else { return }
        let connections = [
            ("accepted_total", "counter", "Accepted connections", metrics.accepted.value),
            ("refused_total", "counter", "Connections that were closed at a limit", metrics.rejected.value),
            ("open", "gauge", "Open connections", Int64(metrics.openCount.load(ordering: .relaxed))),
        ]
        for (name, type, help, value) in connections {
            self.begin("dqlite_node_connections_" + name, type, help)
            self.add("dqlite_node_connections_" + name, [], Double(value))
        }
        let counters = [
            ("writes_refused", "Writes that were refused in an overload", metrics.refusedWrites),
            (
                "replication_sent_bytes", "Bytes of entries, snapshots, and other messages of Raft",
                metrics.replicationBytes
            ),
            ("continuous_backup_sent_bytes", "Bytes that were stored in the continuous backup", metrics.backupBytes),
        ]
        for (name, help, tally) in counters {
            self.begin("dqlite_node_\(name)_total", "counter", help)
            self.add("dqlite_node_\(name)_total", [], Double(tally.value))
        }
        let timers = [
            ("log_sync_duration", "The time to write and sync a group of log records", metrics.logSyncs),
            ("write_lock_wait", "The waits of statements that have found the write lock taken", metrics.lockWaits),
        ]
        for (name, help, durations) in timers {
            self.begin("dqlite_node_\(name)_seconds", "histogram", help)
            self.addHistogram("dqlite_node_\(name)_seconds", [], durations.buckets.map(\.value), durations.seconds)
        }
        self.addRequests(metrics)
    }

    private mutating func addRequests(_ metrics: NodeMetrics) {
        let kinds = metrics.requests
            .map { (kind: ("kind", "\($0)"), requests: $1, counts: $1.durations.buckets.map(\.value)) }
            .filter { $0.counts.contains { $0 > 0 } }.sorted { $0.kind.1 < $1.kind.1 }
        self.begin("dqlite_node_requests_total", "counter", "Finished requests")
        for (kind, _, counts) in kinds { self.add("dqlite_node_requests_total", [kind], Double(counts.reduce(0, +))) }
        self.begin("dqlite_node_requests_failed_total", "counter", "Requests that ended with a failure")
        for (kind, requests, _) in kinds {
            self.add("dqlite_node_requests_failed_total", [kind], Double(requests.failures.value))
        }
        let name = "dqlite_node_request_duration_seconds"
        self.begin(name, "histogram", "The time from the arrival of a request to its response")
        for (kind, requests, counts) in kinds { self.addHistogram(name, [kind], counts, requests.durations.seconds) }
    }

    private mutating func addHistogram(_ name: String, _ labels: [(String, String)], _ counts: [Int64], _ sum: Double) {
        let bounds = NodeMetrics.Durations.bounds.map { "\(Double($0) / 1e9)" } + ["+Inf"]
        var total = 0.0
        for (bound, count) in zip(bounds, counts) {
            total += Double(count)
            self.add(name + "_bucket", labels + [("le", bound)], total)
        }
        self.add(name + "_sum", labels, sum)
        self.add(name + "_count", labels, total)
    }

    private mutating func begin(_ name: String, _ type: String, _ help: String) {
        self.text += "# HELP \(name) \(help).\n# TYPE \(name) \(type)\n"
    }

    private mutating func add(_ name: String, _ labels: [(String, String)], _ value: Double) {
        let list = labels.map { "\($0)=\"\(Self.escaped($1))\"" }.joined(separator: ",")
        let number = Int64(exactly: value).map { "\($0)" } ?? "\(value)"
        self.text += name + (list.isEmpty ? "" : "{\(list)}") + " \(number)\n"
    }

    /// Any client can add a member with any address.
    private static func escaped(_ text: String) -> String {
        text.unicodeScalars.map { $0 == "\n" ? "\\n" : $0 == "\"" || $0 == "\\" ? "\\\($0)" : "\($0)" }.joined()
    }
}
