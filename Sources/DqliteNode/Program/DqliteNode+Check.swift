import DqliteEngine
import DqliteMembership
import Logging
import NIOCore
import Synchronization

/// The checks with which a node begins. They change no file, open no port, and work beside a running node.
extension DqliteNode {
    /// Throws the error with which the node would refuse its settings, and logs its warnings about them.
    package func check() async throws { _ = try await self.checkSettings() }

    /// Returns the address to listen on, and the storage of the continuous backup.
    ///
    /// - Throws: One error that names all faults.
    func checkSettings() async throws -> (address: SocketAddress, storage: (any DqliteBackupStorage)?) {
        var faults: [DqliteNodeError] = self.configuration.faults
        func attempt<Value>(_ body: () async throws -> Value) async throws -> Value? {
            do { return try await body() } catch let error as DqliteNodeError {
                faults.append(error)
                return nil
            }
        }
        let hasValidValues: Bool = faults.isEmpty
        if let security { _ = try await attempt { try await blocking { try security.load() } } }
        if !self.loadedDefinitions.isEmpty, self.configuration.violation(of: .extensions) == nil {
            _ = try await attempt { try await blocking { try self.loadedDefinitions.check() } }
        }
        let backup = self.configuration.continuousBackup
        let storage = backup.isEnabled ? try await attempt { try await blocking { try backup.makeStorage() } } : nil
        // These checks would repeat a fault in the address, or in the way into the cluster.
        let address: SocketAddress? = hasValidValues ? try await attempt { try await self.resolvedAddress() } : nil
        guard let address, faults.isEmpty else { throw DqliteNodeError(faults) }
        let hasList: Bool = (self.founders.withLock { $0 } ?? self.configuration.founders) != nil
        let needsList: Bool = !hasList && self.needsList(at: address)
        try await blocking {
            try DataDirectory.checkIsForNode(self.configuration, needsList: needsList, logger: self.logger)
        }
        if SQLiteVersion.overflowsStackWithJSONB {
            self.logger.warning(
                """
                With this SQLite, a deeply nested JSONB value ends the node; use version 3.53 or later, or pass no \
                untrusted BLOB to a JSON function
                """, metadata: ["dqlite.sqlite": "\(SQLiteVersion.running)"])
        }
        return (address, storage)
    }

    private func resolvedAddress() async throws -> SocketAddress {
        let address = self.configuration.address
        let (host, port) = try address.tcpEndpoint("address", ports: 0...65535)
        let resolved = try await blocking { [socket = self.configuration.listeningSocket] in
            if let socket { return try Listener.address(of: socket, expectedPort: port) }
            do {
                return try Listener.address(of: host, port: port)
            } catch {
                throw DqliteNodeError(.address, "cannot resolve \(host)")
            }
        }
        guard resolved.isLoopback || self.configuration.requiresTLS else {
            let shown =
                self.configuration.listeningSocket == nil
                ? address : .hostname(resolved.ipAddress ?? host, port: resolved.port ?? port)
            guard self.configuration.allowsInsecureAddress else {
                throw DqliteNodeError(
                    .address,
                    "\(shown) can be reached from other machines, but the node would accept plain text; require TLS "
                        + "(see docs/security.md), use a loopback address, or set "
                        + self.configuration.name(of: .insecure))
            }
            self.logger.warning(
                "Listening without TLS; everyone who can reach the port has full access",
                metadata: ["server.address": "\(shown)"])
            return resolved
        }
        if resolved.isLoopback, !address.isLoopback { await self.warnIfOthersAreRemote(resolved) }
        return resolved
    }

    /// Debian maps a machine's own name to 127.0.1.1. This is no error, because a proxy can pass connections on.
    private func warnIfOthersAreRemote(_ own: SocketAddress) async {
        guard self.configuration.advertisedAddress == nil else { return }
        let remote: DqliteAddress? = try? await blocking { [seeds = self.configuration.seeds] in
            seeds.first { seed in seed.host.flatMap { try? Listener.address(of: $0, port: 0) }?.isLoopback == false }
        }
        guard let remote else { return }
        let (address, advertise) = (self.configuration.name(of: .address), self.configuration.name(of: .advertise))
        self.logger.error(
            """
            The name of this node resolves to a loopback address, but that of another member does not, so other \
            machines cannot reach it; correct /etc/hosts, or set \(address) to 0.0.0.0:PORT and \(advertise) to the name
            """,
            metadata: [
                "server.address": "\(self.configuration.address)", "resolved": "\(own.ipAddress ?? "")",
                "peer.address": "\(remote)",
            ])
    }
}
