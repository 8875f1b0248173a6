import DqliteRaft
import Logging

/// Writes the log messages of a simulated node to the trace.
///
/// `@unchecked Sendable`: A simulation runs one event at a time.
struct TraceLog: LogHandler, @unchecked Sendable {
    private unowned let cluster: Cluster
    private let node: NodeID
    var logLevel: Logger.Level
    var metadata: Logger.Metadata = [:]

    /// Creates the logger of a node.
    static func logger(of node: NodeID, in cluster: Cluster) -> Logger {
        Logger(label: "simulation") { _ in
            TraceLog(cluster: cluster, node: node, logLevel: cluster.isTraced ? .debug : .critical)
        }
    }

    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { self.metadata[key] }
        set { self.metadata[key] = newValue }
    }

    func log(event: LogEvent) {
        let values = (event.metadata ?? [:]).sorted { $0.key < $1.key }.map { "\($0.key)=\($0.value)" }
        self.cluster.trace(self.node, "logs: \(event.message) \(values.joined(separator: " "))")
    }
}
