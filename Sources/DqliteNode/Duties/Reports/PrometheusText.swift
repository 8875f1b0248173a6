import DqliteProtocol
import Synchronization

/// The metrics of a node in the text format of Prometheus.
struct PrometheusText {
    private(set) var text = ""

    init(_ report: NodeReport, _ metrics: NodeMetrics?, sessions: [Figure] = []) {
        for figure in Figure.all + sessions {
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
        self.begin("dqlite_node_writes_refused_total", "counter", "Writes that were refused in an overload")
        self.add("dqlite_node_writes_refused_total", [], Double(metrics.refusedWrites.value))
        self.addRequests(metrics)
    }

    private mutating func addRequests(_ metrics: NodeMetrics) {
        let kinds = metrics.requests.map { (kind: ("kind", "\($0)"), requests: $1, counts: $1.buckets.map(\.value)) }
            .filter { $0.counts.contains { $0 > 0 } }.sorted { $0.kind.1 < $1.kind.1 }
        self.begin("dqlite_node_requests_total", "counter", "Finished requests")
        for (kind, _, counts) in kinds { self.add("dqlite_node_requests_total", [kind], Double(counts.reduce(0, +))) }
        self.begin("dqlite_node_requests_failed_total", "counter", "Requests that ended with a failure")
        for (kind, requests, _) in kinds {
            self.add("dqlite_node_requests_failed_total", [kind], Double(requests.failures.value))
        }
        let name = "dqlite_node_request_duration_seconds"
        self.begin(name, "histogram", "The time from the arrival of a request to its response")
        let bounds = NodeMetrics.Requests.bounds.map { "\(Double($0) / 1e9)" } + ["+Inf"]
        for (kind, requests, counts) in kinds {
            var total = 0.0
            for (bound, count) in zip(bounds, counts) {
                total += Double(count)
                self.add(name + "_bucket", [kind, ("le", bound)], total)
            }
            self.add(name + "_sum", [kind], requests.seconds)
            self.add(name + "_count", [kind], total)
        }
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
