import DqliteProtocol
import DqliteSQL
import Logging
import NIOCore
import Synchronization
import TestTraits
import Testing

@testable import DqliteClient

@Suite(.exclusive) struct DqliteClientTests {
    @Test(arguments: bothEncodings)
    func statementsReachLeaderWithAnySeeds(_ encoding: WireEncoding) async throws {
        try await FakeCluster.with(encoding, leader: 2) { cluster in
            for seeds in [[0], [1, 0], [2], [0, 1, 2]] {
                try await cluster.client(seeds: seeds) { client in
                    try await client.execute("DELETE FROM t")
                    try await client.execute("DELETE FROM u")
                }
            }
            #expect(
                cluster.requests
                    == Array(repeating: ["2: DELETE FROM t", "2: DELETE FROM u"], count: 4).flatMap(\.self))
        }
    }

    @Test(arguments: bothEncodings)
    func retriesOnNewLeader(
        _ encoding: WireEncoding
    ) async throws {
        try await FakeCluster.with(encoding, leader: 0) { cluster in
            try await cluster.client { client in
                try await client.execute("DELETE FROM t")
                cluster.elect(1)
                try await client.execute("DELETE FROM u")
                try await client.withTransaction { _ in }
                cluster.elect(2)
                var runs = 0
                try await client.withTransaction { transaction in
                    runs += 1
                    try await transaction.execute("DELETE FROM v")
                }
                #expect(runs == 1)
            }
            #expect(
                cluster.requests == [
                    "0: DELETE FROM t", "0: DELETE FROM u", "1: DELETE FROM u", "1: BEGIN IMMEDIATE", "1: COMMIT",
                    "1: BEGIN IMMEDIATE", "2: BEGIN IMMEDIATE", "2: DELETE FROM v", "2: COMMIT",
                ])
        }
    }

    @Test func retriesAfterLostLeadershipIfNothingWasCommitted() async throws {
        for outcome in [WriteOutcome.notCommitted, .unknown] {
            try await FakeCluster.with(
                .protobuf,
                respond: { cluster, node, exchange in
                    guard node == 0 else { return try exchange.respond(done) }
                    cluster.elect(1)
                    try exchange.respond(failure(10506, "leadership lost", outcome))
                },
                { cluster in
                    try await cluster.client { client in
                        if outcome == .unknown {
                            let error = await #expect(throws: DqliteError.self) {
                                try await client.execute("DELETE FROM t")
                            }
                            #expect(error?.code == .leadershipLost && error?.outcome == .unknown)
                            #expect(error?.sql == "DELETE FROM t")
                        } else {
                            try await client.execute("DELETE FROM t")
                        }
                        try await client.execute("DELETE FROM u")
                    }
                    let second = outcome == .unknown ? [] : ["1: DELETE FROM t"]
                    #expect(cluster.requests == ["0: DELETE FROM t"] + second + ["1: DELETE FROM u"])
                })
        }
    }

    @Test(arguments: bothEncodings)
    func retriesReadsButNotWritesAfterLostConnection(
        _ encoding: WireEncoding
    ) async throws {
        try await FakeCluster.with(
            encoding,
            respond: { cluster, node, exchange in
                if node == 1, case .querySQL = exchange.body { return try exchange.respond(part(0..<3)) }
                guard node == 0 else { return try exchange.respond(done) }
                cluster.elect(1)
                exchange.close()
            },
            { cluster in
                try await cluster.client { client in
                    let error = await #expect(throws: DqliteError.self) { try await client.execute("DELETE FROM t") }
                    #expect(error?.code == .connectionClosed && error?.outcome == .unknown)
                    try await client.execute("DELETE FROM u")
                    #expect(cluster.requests == ["0: DELETE FROM t", "1: DELETE FROM u"])
                }
                cluster.elect(0)
                try await cluster.client { client in
                    let numbers = try await client.query("SELECT n FROM t").decode(Int.self).collect()
                    #expect(numbers == [0, 1, 2])
                    #expect(cluster.requests.suffix(2) == ["0: SELECT n FROM t", "1: SELECT n FROM t"])
                }
            })
    }

    @Test(arguments: bothEncodings)
    func callTimesOutWithoutLeader(_ encoding: WireEncoding) async throws {
        try await FakeCluster.with(encoding, leader: nil) { cluster in
            try await cluster.client { client in
                let options = DqliteCallOptions(timeout: .milliseconds(30))
                let error = await #expect(throws: DqliteError.self) {
                    try await client.execute("DELETE FROM t", options: options)
                }
                #expect(error?.code == .noLeader && error?.outcome == .notCommitted)
                let transaction = await #expect(throws: DqliteError.self) {
                    try await client.withTransaction(options: options) { _ in Issue.record("the closure ran") }
                }
                #expect(transaction?.code == .noLeader && transaction?.outcome == .notCommitted)
                // A call with a longer timeout succeeds once there is a leader.
                async let late = client.execute("DELETE FROM t")
                await cluster.simulation.wait { cluster.state.withLock { $0.leaderRequests } >= 30 }
                cluster.elect(1)
                _ = try await late
            }
            #expect(cluster.requests == ["1: DELETE FROM t"])
        }
    }

    @Test func callFailsIfNoNodeIsRunning() async throws {
        try await FakeCluster.with(.protobuf) { cluster in
            cluster.state.withLock { $0.unreachable = [0, 1, 2] }
            let client = cluster.makeClient()
            let options = DqliteCallOptions(timeout: .seconds(5))
            let duration = await cluster.simulation.time {
                let idle = await #expect(throws: DqliteError.self) { try await client.execute("X", options: options) }
                #expect(idle?.code == .noLeader && idle?.message?.contains("run()") == true)
            }
            #expect(duration == .seconds(5))
            await withTaskGroup(of: Void.self) { group in
                group.addTask { await client.runUntilCanceled() }
                let duration = await cluster.simulation.time {
                    let error = await #expect(throws: DqliteError.self) {
                        try await client.execute("X", options: options)
                    }
                    #expect(error?.code == .noLeader)
                    #expect((error?.underlyingError as? DqliteError)?.code == .connectFailed)
                }
                #expect(duration == .seconds(5))
                group.cancelAll()
            }
            let error = await #expect(throws: DqliteError.self) { try await client.execute("X") }
            #expect(error?.code == .clientIsShutDown)
        }
    }

    @Test(arguments: bothEncodings)
    func silentNodeDoesNotDelaySearch(_ encoding: WireEncoding) async throws {
        try await FakeCluster.with(encoding, leader: 2) { cluster in
            cluster.state.withLock { $0.silent = [0, 1] }
            try await cluster.client { client in try await client.execute("DELETE FROM t") }
            #expect(cluster.requests == ["2: DELETE FROM t"])
        }
    }

    @Test(arguments: bothEncodings)
    func leaderThatStopsRespondingIsAbandoned(_ encoding: WireEncoding) async throws {
        try await FakeCluster.with(
            encoding,
            respond: { cluster, node, exchange in
                guard exchange.sql != nil else { return }
                if node == 1 { return try exchange.respond(part(0..<3)) }
                // The node stops responding.
                cluster.state.withLock {
                    $0.silent = [0]
                    $0.leader = 1
                }
            },
            { cluster in
                try await cluster.client {
                    $0.livenessTimeout = .milliseconds(20)
                    $0.probeTimeout = .milliseconds(200)
                } _: { client in
                    let numbers = try await client.query("SELECT n FROM t").decode(Int.self).collect()
                    #expect(numbers == [0, 1, 2])
                }
                // On a slow machine, the client may have sent the request to the first node more than once.
                #expect(cluster.requests.first == "0: SELECT n FROM t")
                #expect(cluster.requests.last == "1: SELECT n FROM t")
            })
    }

    @Test func learnsOtherNodesFromLeader() async throws {
        try await FakeCluster.with(
            .protobuf,
            respond: { cluster, node, exchange in
                guard node == 0 else { return try exchange.respond(part(0..<3)) }
                cluster.state.withLock {
                    $0.leader = 1
                    $0.silent = [0]
                }
                exchange.close()
            },
            { cluster in
                try await cluster.client(seeds: [0]) { client in
                    try await client.withConnection { _ in }
                    await cluster.simulation.wait { client.board.addresses(seeds: []).count == 3 }
                    let numbers = try await client.query("SELECT n FROM t").decode(Int.self).collect()
                    #expect(numbers == [0, 1, 2])
                }
                #expect(cluster.requests.suffix(2) == ["0: SELECT n FROM t", "1: SELECT n FROM t"])
            })
    }

    /// A request in the dqlite encoding cannot name its database.
    @Test func otherDatabasesUseTheirOwnConnections() async throws {
        let count = Mutex(0)
        try await FakeCluster.with(
            .dqlite,
            respond: { _, _, exchange in
                count.withLock { $0 += 1 }
                try exchange.respond(done)
            },
            { cluster in
                try await cluster.client(seeds: [0]) { client in
                    for number in 0..<40 {
                        for _ in 0..<2 { try await client.sharingConnections(with: "t\(number)").execute("X") }
                    }
                    // Only the idle connections stay open.
                    await cluster.simulation.wait { cluster.connections.flatMap(\.sessions).count <= 17 }
                }
            })
        #expect(count.withLock { $0 } == 80)
    }

    @Test func callFailsIfLeaderCannotOpenDatabase() async throws {
        try await FakeNode.with(
            .protobuf, respondsToOpen: false,
            handling: { exchange in
                guard case .open = exchange.body else { return false }
                try exchange.respond(failure(14, "../bad", .notCommitted))
                return true
            },
            { node in
                try await DqliteClient.withClient(
                    configuration: .patient(seeds: [node.address], database: "../bad"), logger: Logger(label: "test")
                ) { client in
                    async let result = client.execute("DELETE FROM t")
                    let question = try await node.next()
                    try question.respond(.server(ServerResponse(serverID: 1, address: node.address.description)))
                    do {
                        _ = try await result
                        Issue.record("the database was opened")
                    } catch let error as DqliteError {
                        #expect(error.server?.extendedResultCode == 14 && error.outcome == .notCommitted)
                    }
                }
            })
    }

    @Test func readingRowsKeepsDqliteConnectionBusy() async throws {
        try await FakeCluster.with(
            .dqlite,
            respond: { _, _, exchange in
                if case .querySQL = exchange.body { return try exchange.respond(part(0..<3, more: true)) }
                try exchange.respond(done)
            },
            { cluster in
                try await cluster.client { client in
                    for try await row in try await client.query("SELECT n FROM t") {
                        try await client.execute("DELETE FROM t")
                        if try row.decode(Int.self) == 2 { break }
                    }
                }
                #expect(cluster.requests.count == 4)
            })
    }

    @Test(arguments: bothEncodings)
    func withConnectionOpensAndClosesSession(_ encoding: WireEncoding) async throws {
        struct ClosureError: Error {}
        try await FakeCluster.with(encoding) { cluster in
            try await cluster.client { client in
                try await client.withConnection { connection in
                    #expect(encoding == .dqlite || connection.sessionID != 0)
                    try await connection.execute("PRAGMA foreign_keys = ON")
                }
                await #expect(throws: ClosureError.self) {
                    try await client.withConnection { _ in throw ClosureError() }
                }
            }
            #expect(cluster.requests == ["0: PRAGMA foreign_keys = ON"])
        }
    }

    @Test func callsFailIfConfigurationIsInvalid() async throws {
        let address = DqliteAddress.hostname("a")
        #expect(DqliteClientConfiguration(seeds: [], database: "t").problem(hasStore: false) != nil)
        let changes: [(inout DqliteClientConfiguration) -> Void] = [
            { $0.callTimeout = .zero }, { $0.retry.maximumBackoff = .zero }, { $0.retry.backoffMultiplier = .nan },
            { $0.connection.resultWindow = 1 }, { $0.maximumIdleConnections = -1 },
        ]
        for change in changes {
            var configuration = DqliteClientConfiguration(seeds: [address], database: "t")
            #expect(configuration.problem(hasStore: false) == nil)
            change(&configuration)
            #expect(configuration.problem(hasStore: false) != nil)
            let client = DqliteClient(configuration: configuration, logger: Logger(label: "test"))
            let error = await #expect(throws: DqliteError.self) { try await client.execute("X") }
            #expect(error?.code == .invalidConfiguration)
        }
    }

    @Test func retriesOnAnotherNodeDuringShutdown() async throws {
        try await FakeCluster.with(
            .protobuf,
            respond: { cluster, node, exchange in
                guard node == 0 else { return try exchange.respond(done) }
                cluster.elect(1)
                try exchange.respond(failure(4, "the node is shutting down", .notCommitted))
            },
            { cluster in
                try await cluster.client { client in try await client.execute("DELETE FROM t") }
                #expect(cluster.requests == ["0: DELETE FROM t", "1: DELETE FROM t"])
            })
    }

    @Test func canceledCallStopsWaitingForLeader() async throws {
        try await FakeCluster.with(.protobuf, leader: nil) { cluster in
            try await cluster.client { client in
                let call = cluster.simulation.task { try await client.execute("DELETE FROM t") }
                await cluster.simulation.wait { cluster.state.withLock { $0.leaderRequests } >= 3 }
                call.cancel()
                let error = await #expect(throws: DqliteError.self) { try await call.value }
                #expect(error?.code == .cancelled && error?.outcome == .notCommitted)
            }
        }
    }

    @Test func scannerRecognizesReads() {
        for sql in ["SELECT 1", " \n select * from t", "VALUES (1)", "WITH x AS (SELECT 1) SELECT * FROM x"] {
            #expect(SQLText.onlyReads(sql), "\(sql)")
        }
        for sql in [
            "INSERT INTO t VALUES (1)", "SELECT 1; DELETE FROM t", "WITH x AS (SELECT 1) DELETE FROM t", "SELECTED", "",
            "PRAGMA user_version = 1", "EXPLAIN SELECT 1", "INSERT INTO t VALUES (1) RETURNING a",
        ] {
            #expect(!SQLText.onlyReads(sql), "\(sql)")
        }
    }
}
