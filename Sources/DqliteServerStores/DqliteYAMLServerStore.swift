public import DqliteClient
import Foundation
import Yams

/// A store in a YAML file that go-dqlite can use too, such as the `cluster.yaml` of its package `app`.
///
/// ```yaml
/// - Address: 10.0.0.1:9001
///   ID: 1
///   Role: 0
/// ```
/// The roles are 0 for a voter, 1 for a standby, and 2 for a spare. Only the address is required.
public struct DqliteYAMLServerStore: DqliteServerStore {
    private static let roles: [DqliteRole] = [.voter, .standby, .spare]
    /// The size of the largest file, in bytes.
    private static let maximumSize = 1 << 20

    private let path: String

    /// Creates a store. A missing file counts as empty, and the first update creates it.
    public init(path: String) { self.path = path }

    /// - Throws: ``DqliteServerStoreError``.
    public func servers() async throws -> [DqliteServer] { try await blocking { try self.read() } }

    /// Replaces the file atomically, without its comments. Does not replace a file that is not a list of servers.
    ///
    /// - Throws: ``DqliteServerStoreError``.
    public func setServers(_ servers: [DqliteServer]) async throws {
        try await blocking {
            guard try self.read() != servers else { return }
            let entries = servers.map { server in
                Node([
                    (Node("Address"), Node(server.address.description)), (Node("ID"), Node("\(server.id)")),
                    (Node("Role"), Node("\(Self.roles.firstIndex(of: server.role) ?? 0)")),
                ])
            }
            do {
                let file = URL(filePath: self.path).resolvingSymlinksInPath()
                // go-dqlite creates the file for its owner alone.
                let mode = (try? FileManager.default.attributesOfItem(atPath: file.path))?[.posixPermissions] ?? 0o600
                try Data(try serialize(node: Node(entries)).utf8).write(to: file, options: .atomic)
                try FileManager.default.setAttributes([.posixPermissions: mode], ofItemAtPath: file.path)
            } catch {
                throw self.error("cannot write the file: \(error.localizedDescription)")
            }
        }
    }

    private func read() throws -> [DqliteServer] {
        guard FileManager.default.fileExists(atPath: self.path) else { return [] }
        let file: URL = URL(filePath: self.path).resolvingSymlinksInPath()
        let attributes: [FileAttributeKey: Any]? = try? FileManager.default.attributesOfItem(atPath: file.path)
        guard attributes?[.size] as? UInt64 ?? 0 <= Self.maximumSize else {
            throw self.error("the file has more than 1 MiB")
        }
        var encoding = String.Encoding.utf8
        let text: String
        do { text = try String(contentsOfFile: self.path, usedEncoding: &encoding) } catch {
            throw self.error("cannot read the file as UTF-8: \(error.localizedDescription)")
        }
        let root: Node?
        do { root = try compose(yaml: text) } catch { throw self.error("the file is not valid YAML: \(error)") }
        guard let root, root.null == nil else { return [] }
        guard let entries = root.sequence else { throw self.error("the file is not a list of servers") }
        return try entries.enumerated().map { try self.server($1, number: $0 + 1) }
    }

    private func server(_ entry: Node, number: Int) throws -> DqliteServer {
        // Like go-dqlite, ignore the case of the keys.
        func value(_ key: String) -> String? {
            entry.mapping?.first { $0.key.scalar?.string.lowercased() == key }?.value.scalar?.string
        }
        guard let address = value("address").flatMap({ DqliteAddress($0) }) else {
            throw self.error("server \(number) needs an Address of the form HOST:PORT")
        }
        guard let id = UInt64(value("id") ?? "\(number)") else {
            throw self.error("the ID of server \(number) is not a number")
        }
        guard let role = Int(value("role") ?? "0"), Self.roles.indices.contains(role) else {
            throw self.error("the Role of server \(number) is not 0, 1, or 2")
        }
        return DqliteServer(id: id, address: address, role: Self.roles[role])
    }

    private func error(_ message: String) -> DqliteServerStoreError { .init(path: self.path, message: message) }
}
