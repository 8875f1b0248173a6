#if os(Linux)
    import DqliteClient
    import DqliteFraming
    import DqliteNode
    import Logging
    import NIOCore
    import NIOPosix
    import NodeProcess
    import TestSupport
    import TestTraits
    import Testing

    /// Clients try to use up the resources of a node, which runs in its own process.
    @Suite(.exclusive, .blocking, .timeLimit(.minutes(3)), .serialized)
    struct HostileClientTests {
        private func withConnection(
            to node: ChildProcess, _ database: String = "test", _ body: (DqliteConnection) async throws -> Void
        ) async throws {
            var configuration = DqliteConnectionConfiguration()
            configuration.callTimeout = .seconds(60)
            // Other tests can keep this process busy for several seconds.
            configuration.connectTimeout = .seconds(60)
            try await DqliteConnection.withConnection(
                to: node.address, database: database, configuration: configuration, logger: Logger(label: "test"),
                body)
        }

        @Test(.realTime("the memory of a process")) func statementsHaveLimitedMemory() async throws {
            var nested = "WITH a0 AS (SELECT x FROM t)"
            for level in 1...23 {
                nested += ", a\(level) AS (SELECT x FROM a\(level - 1) UNION ALL SELECT x FROM a\(level - 1))"
            }
            nested += " SELECT x FROM a23"
            let blobs = Array(repeating: "randomblob(20000000)", count: 40).joined(separator: ", ")
            try await withTemporaryDirectoryAsync { path in
                try await Tool.withNode(in: path, ["--maximum-statement-memory", "32MiB"]) { node in
                    try await self.withConnection(to: node) { connection in
                        try await connection.execute("CREATE TABLE t (x)")
                        for sql in [nested, "SELECT " + blobs] {
                            let error = await #expect(throws: DqliteError.self) {
                                try await connection.execute(DqliteQuery(unsafeSQL: sql))
                            }
                            // From 3.54 on, SQLite refuses the first statement itself.
                            let isTooDeep = error?.server?.message.contains(/nested too deep|too many CTEs/) == true
                            #expect(error?.server?.extendedResultCode == 7 || isTooDeep)
                            #expect(try node.residentSize() < 300 << 20)
                        }
                        try await connection.execute("INSERT INTO t VALUES (randomblob(5000000))")
                    }
                }
            }
        }

        /// Creates as many databases and connections as the node accepts. After that, the log must still be able to
        /// create files.
        @Test func databasesAndConnectionsLeaveDescriptorsForWrites() async throws {
            let arguments = ["--log-segment-size", "1MiB"]
            try await withTemporaryDirectoryAsync { path in
                try await Tool.withNode(in: path, arguments, descriptors: 200) { node in
                    var count = 0
                    while count < 300 {
                        do {
                            try await self.withConnection(to: node, "\(count)") {
                                try await $0.execute("CREATE TABLE t (x)")
                            }
                            count += 1
                        } catch { break }
                    }
                    #expect(count >= 40 && count < 200)
                    try await self.withConnection(to: node, "0") { connection in
                        let idle = try await self.connect(to: node, count: 300)
                        for _ in 0..<8 { try await connection.execute("INSERT INTO t VALUES (randomblob(1000000))") }
                        for channel in idle { try? await channel.close() }
                    }
                }
                try await Tool.withNode(in: path, arguments, descriptors: 200) { node in
                    try await self.withConnection(to: node, "0") { connection in
                        try await connection.execute("INSERT INTO t VALUES (1)")
                    }
                }
            }
        }

        /// Opens connections that only send the handshake.
        private func connect(to node: ChildProcess, count: Int) async throws -> [any Channel] {
            let bootstrap = ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            var channels: [any Channel] = []
            for _ in 0..<count {
                let channel = try await bootstrap.connect(host: node.address.host!, port: node.address.port!).get()
                // The node may have closed the connection already.
                try? await channel.writeAndFlush(ByteBuffer(integer: Preface.protobuf, endianness: .little))
                channels.append(channel)
            }
            return channels
        }
    }
#endif
