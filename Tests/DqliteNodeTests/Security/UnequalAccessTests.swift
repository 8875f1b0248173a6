#if TLS
    import DqliteClient
    import DqliteTesting
    import Foundation
    import Logging
    import Synchronization
    import TestSupport
    import TestTraits
    import Testing

    @testable import DqliteNode

    /// Tests clusters whose nodes do not admit the same clients (rule 49).
    @Suite(.exclusive, .timeLimit(.minutes(3))) struct UnequalAccessTests {
        private static let list = "reports read shop\nops administer\n"

        private struct Scene {
            let cluster: DqliteTestCluster
            let authority: TestAuthority
            let folder: String
            let log: RecordedLog
            let addresses: [DqliteAddress]

            func configuration(_ client: String) -> DqliteConnectionConfiguration {
                var configuration = DqliteConnectionConfiguration()
                let path = "\(self.authority.path)-\(client)"
                configuration.tls = .init(
                    certificate: path + ".crt", key: path + ".key", ca: self.authority.path + ".crt")
                configuration.tls?.serverName = "node"
                return configuration
            }

            var administration: DqliteCluster {
                DqliteCluster(
                    members: self.addresses, configuration: self.configuration("ops"), logger: SecureNode.quiet)
            }

            var warnings: [String] {
                get async throws { try await self.administration.status().members.flatMap(\.warnings) }
            }

            func client<Value: Sendable>(
                _ name: String, of database: String, at seeds: [DqliteAddress]? = nil,
                _ body: (DqliteClient) async throws -> Value
            ) async throws -> Value {
                var configuration = DqliteClientConfiguration(seeds: seeds ?? self.addresses, database: database)
                configuration.connection = self.configuration(name)
                return try await DqliteClient.withClient(configuration: configuration, logger: SecureNode.quiet) {
                    try await body($0)
                }
            }

            /// Each status costs several handshakes, so this asks less often than `eventually`.
            func wait(until condition: () async throws -> Bool) async throws {
                while try await !condition() { try await Task.sleep(for: .milliseconds(500)) }
            }

            func write(_ text: String, to name: String) throws {
                try text.write(toFile: "\(self.folder)/\(name)", atomically: true, encoding: .utf8)
            }

            func restart(_ id: UInt64, hasPermissions: Bool) async throws {
                await self.cluster.stop(id)
                try await self.cluster.start(id) { if !hasPermissions { $0.permissionsFile = nil } }
                try await self.wait { try await self.administration.status().isHealthy }
            }

            func checksums() async -> Set<Double> {
                var sums: Set<Double> = []
                for id in self.cluster.ids {
                    guard let report = await self.cluster.node(id)?.report() else { continue }
                    sums.formUnion(
                        Figure.all.filter { $0.label == "dqlite_node_access_checksum" }.flatMap { $0.samples(report) }
                            .map(\.value))
                }
                return sums
            }
        }

        /// Each node has its own copy of the permissions and of the authority.
        private func withCluster(_ body: (Scene) async throws -> Void) async throws {
            try await withTemporaryDirectoryAsync { folder in
                let (authority, log) = (try TestAuthority(in: folder), RecordedLog())
                let tls = try authority.issue("node", hosts: "node")
                for client in ["reports", "ops"] { _ = try authority.issue(client) }
                for id in 1...3 {
                    try Self.list.write(toFile: "\(folder)/list\(id)", atomically: true, encoding: .utf8)
                    try FileManager.default.copyItem(atPath: tls.ca, toPath: "\(folder)/ca\(id)")
                }
                try await DqliteTestCluster.with(logger: Logger(label: "test") { _ in log }) { configuration in
                    let id = configuration.id ?? 0
                    configuration.tls = .init(certificate: tls.certificate, key: tls.key, ca: "\(folder)/ca\(id)")
                    configuration.tls?.serverName = "node"
                    configuration.permissionsFile = "\(folder)/list\(id)"
                } _: { cluster in
                    let scene = Scene(
                        cluster: cluster, authority: authority, folder: folder, log: log, addresses: cluster.addresses)
                    for name in ["shop", "payroll"] {
                        _ = try await scene.client("ops", of: name) {
                            try await $0.execute("CREATE TABLE t AS SELECT 7 AS n")
                        }
                    }
                    try await body(scene)
                }
            }
        }

        @Test func statusComparesGrantsAndAuthorities() async throws {
            try await self.withCluster { scene in
                try scene.write("# The same.\nops  admin\nreports read 'shop'\nreports read shop\n", to: "list2")
                try scene.write(Self.list + "reports read payroll\n", to: "list3")
                let suffix = "differs from that of \(scene.addresses[0]), so they do not admit the same clients"
                try await scene.wait { try await !scene.warnings.isEmpty }
                let members = try await scene.administration.status().members
                #expect(
                    members.map { $0.warnings.contains { $0.hasPrefix("its --permissions " + suffix) } } == [
                        false, false, true,
                    ])
                #expect(await scene.checksums().count == 2)

                try scene.write(Self.list, to: "list3")
                try await scene.wait { try await !scene.administration.status().needsAttention }
                #expect(await scene.checksums().count == 1)

                let texts = try [scene.authority, TestAuthority(in: scene.folder, named: "old")].map {
                    try String(contentsOfFile: $0.path + ".crt", encoding: .utf8)
                }
                try scene.write(texts.joined(separator: "\n"), to: "ca2")
                try await scene.wait { try await scene.warnings.contains { $0.hasPrefix("its --tls-ca " + suffix) } }
                for id in [1, 3] { try scene.write(texts.reversed().joined(separator: "\n"), to: "ca\(id)") }
                try await scene.wait { try await !scene.administration.status().needsAttention }
            }
        }

        @Test func nodeWithoutPermissionsGrantsNothing() async throws {
            try await self.withCluster { scene in
                try await scene.restart(3, hasPermissions: false)
                #expect(try await scene.warnings.map { $0.prefix(23) } == ["it has no --permissions"])
                try await scene.log.wait(for: "This node has no permissions, but another voter has")
                let reporter = try #require(scene.cluster.node(3)?.member.withLock { $0 }?.reporter)
                try await eventually { await reporter.obstacleToReadiness() == nil }

                func read(_ database: String) async throws -> Int {
                    try await scene.client("reports", of: database, at: scene.addresses.reversed()) {
                        try await $0.reading(.local).value("SELECT n FROM t", as: Int.self)
                    }
                }
                #expect(try await read("shop") == 7)
                #expect(await #expect(throws: DqliteError.self) { try await read("payroll") }?.server?.resultCode == 23)

                // The node refuses by itself, also while it leads.
                var local = scene.configuration("reports")
                local.readConsistency = .local
                let configurations = [local, scene.configuration("reports")]
                let refusal = await #expect(throws: DqliteError.self) {
                    try await scene.administration.transferLeadership(to: 3)
                }
                #expect(refusal?.message?.contains("because it has no --permissions") == true)
                async let transfer: Void? = try? scene.client("ops", of: "shop") { client in
                    try await client.withConnection { try await $0.transferLeadership(to: 3) }
                }
                for configuration in Array(repeating: configurations, count: 4).joined() {
                    await #expect(throws: DqliteError.self) {
                        try await DqliteConnection.withConnection(
                            to: scene.addresses[2], database: "payroll", configuration: configuration,
                            logger: SecureNode.quiet
                        ) { try await $0.value("SELECT n FROM t", as: Int.self) }
                    }
                }
                _ = await transfer
                try await scene.log.wait(for: "Transferring the leadership, because this node has no permissions")
                _ = try await scene.cluster.leader(except: 3)

                // A new leader waits for the answer of each voter, because the nearest one may have no permissions.
                try await scene.restart(1, hasPermissions: false)
                #expect(try await scene.cluster.leader() == 2)
                let drivers = try [1, 3].map { try #require(scene.cluster.node($0)?.member.withLock { $0 }?.driver) }
                try await eventually { drivers.allSatisfy { $0.view.access.defers == true } }
                scene.cluster.kill(2)
                try await eventually { drivers.contains(where: \.isServing) }
                #expect(drivers.allSatisfy { $0.view.access.defers == true })
                try await eventually { drivers.allSatisfy { $0.view.access.defers == false } }
            }
        }

        @Test(.fullSizeOnly) func permissionsAreTurnedOffAndOnWithoutOutage() async throws {
            try await self.withCluster { scene in
                try await scene.client("ops", of: "shop") { client in
                    try await withThrowingTaskGroup(of: Void.self) { group in
                        group.addTask {
                            while !Task.isCancelled {
                                try await client.write { try await $0.execute("UPDATE t SET n = n + 1") }
                                try await Task.sleep(for: .milliseconds(50))
                            }
                        }
                        func mayReadPayroll() async -> Bool {
                            (try? await scene.client("reports", of: "payroll") {
                                try await $0.value("SELECT 1", as: Int.self)
                            }) != nil
                        }
                        for id: UInt64 in 1...3 {
                            #expect(await !mayReadPayroll())
                            try await scene.restart(id, hasPermissions: false)
                        }
                        #expect(await mayReadPayroll())
                        for id: UInt64 in 1...3 {
                            try await scene.restart(id, hasPermissions: true)
                            try await eventually { await !mayReadPayroll() }
                        }
                        group.cancelAll()
                        do { try await group.waitForAll() } catch {
                            #expect(
                                error is CancellationError || (error as? DqliteError)?.code == .cancelled, "\(error)")
                        }
                    }
                }
                #expect(try await !scene.administration.status().needsAttention)
            }
        }
    }
#endif
