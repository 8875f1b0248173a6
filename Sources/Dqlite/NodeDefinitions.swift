import DqliteClient
import DqliteEngine
import DqliteNode

/// Tells a client about the definitions of its own node.
struct NodeDefinitions: OwnDefinitions {
    weak var node: DqliteNode?

    var voterID: UInt64? {
        guard let status = self.node?.status else { return nil }
        return status.servers.first { $0.id == status.id && $0.role == .voter }?.id
    }

    var isLeader: Bool { self.node?.status?.isServing == true }

    var versions: [String: UInt64] {
        let versions = self.node?.definitions.record.versions ?? [:]
        return Dictionary(versions.map { ($0.key.description, $0.value) }, uniquingKeysWith: max)
    }

    func has(missingIn message: String) -> Bool {
        // The node's explanation follows SQLite's own words.
        guard let key = DefinitionKey(missingIn: String(message.prefix { $0 != ";" })) else { return false }
        return self.node.map { $0.definitions.record.versions[key] != nil && $0.definitions.has(key) } == true
    }
}
