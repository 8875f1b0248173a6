import DqliteLog
import DqliteRaft

extension Log {
    /// The index up to which the log of a node with imported databases has no entries. Nodes that join its cluster
    /// therefore need a snapshot, which contains the databases.
    static var importIndex: LogIndex { LogIndex(1) }

    /// Whether the log is new.
    var isPristine: Bool {
        let status = self.status
        return status.lastIndex == .zero && self.hardState == HardState() && status.configurations.isEmpty
    }

    /// Durably writes the first entry of a new cluster.
    func bootstrap(_ configuration: Configuration) throws(LogError) {
        try self.save(HardState(term: Term(1)))
        try self.appendAndWait([
            Entry(index: LogIndex(1), term: Term(1), kind: .configuration, data: configuration.encoded())
        ])
    }
}

extension StoredConfiguration {
    func decoded() throws(DqliteNodeError) -> Configuration {
        do {
            return try Configuration(decoding: self.data)
        } catch .newerVersion(let version) {
            throw .newer(.engine, "the log was written by a newer version: its cluster has version \(version)")
        } catch {
            throw .damage(.engine, "the cluster configuration in entry \(self.index) of the log is damaged: \(error)")
        }
    }
}
