import Dqlite
import DqliteProtocol
import DqliteTesting
import Logging
import NIOCore
import Synchronization
import TestTraits
import Testing

@testable import DqliteClient
@testable import DqliteNode

/// Lists and ends sessions through the API, and reads what the node logs about them.
@Suite(.exclusive, .timeLimit(.minutes(2)))
struct SessionAdministrationTests {
    typealias Encoding = DqliteConnectionConfiguration.Encoding

    private static let quiet = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
    private static let patient = DqliteCallOptions(timeout: .seconds(100))
    private static let count = "SELECT count(*) FROM t" as DqliteQuery
    private static let endless: DqliteQuery = """
        WITH RECURSIVE c (x) AS (SELECT \("secret") UNION ALL SELECT x FROM c) SELECT count(*) FROM c
        """

    private static func connect(_ address: DqliteAddress, _ encoding: Encoding = .protobuf) async throws
        -> DqliteConnection
    {
        var configuration = DqliteConnectionConfiguration(encoding: encoding)
        configuration.callTimeout = .seconds(100)
        return try await DqliteConnection.connect(
            to: address, database: "shop", configuration: configuration, logger: self.quiet)
    }

    /// Runs a node with the table `t`.
    private static func withShop(
        change: @Sendable (inout DqliteNodeConfiguration) -> Void = { _ in },
        _ body: @escaping @Sendable (DqliteAddress, DqliteCluster, RecordedLog) async throws -> Void
    ) async throws {
        let log = RecordedLog()
        try await withNode(logger: Logger(label: "test") { _ in log }, change: change) { node in
            let connection = try await self.connect(node.address)
            try await connection.execute("CREATE TABLE t (a)")
            await connection.close()
            try await body(node.address, DqliteCluster(members: [node.address], logger: self.quiet), log)
        }
    }

    private static func error(of body: () async throws -> Void) async -> DqliteError? {
        do { try await body() } catch { return error as? DqliteError }
        return nil
    }

    @Test(arguments: [Encoding.dqlite, .protobuf])
    func endingTheHolderLetsTheWaiterWrite(encoding: Encoding) async throws {
        try await Self.withShop {
            $0.timeouts.write = .seconds(100)
        } _: { address, cluster, log in
            let (holder, waiter) = (try await Self.connect(address, encoding), try await Self.connect(address))
            try await holder.execute("BEGIN IMMEDIATE")
            try await holder.execute("INSERT INTO t VALUES (\("secret"))")
            async let failure = Self.error { try await waiter.execute("INSERT INTO t VALUES (2)") }
            let waiting = try await cluster.session { $0.awaitsWriteLock }
            let first = try #require(try await cluster.sessions().sessions.first)
            #expect(first.holdsWriteLock && first.isInTransaction && !first.isRunning && first.database == "shop")
            #expect(first.statement?.hasPrefix("INSERT INTO t VALUES (?") == true && !"\(first)".contains("secret"))
            #expect(first.clientAddress?.hasPrefix("127.0.0.1:") == true && first.member == address.description)
            #expect(waiting.isRunning && waiting.statement == "INSERT INTO t VALUES (2)")
            #expect(waiting.clientAddress != first.clientAddress)

            #expect(try await cluster.endSession(first.id))
            #expect(try await !cluster.sessions().sessions.contains { $0.id == first.id })
            #expect(try await !cluster.endSession(first.id))
            let waited = await failure
            #expect(waited == nil)
            // The rest of the transaction must not be committed statement by statement.
            let next = await Self.error { try await holder.execute("INSERT INTO t VALUES (3)") }
            #expect(next?.server?.message.contains("an administrator has ended") == true)
            #expect(await Self.error { try await holder.execute("INSERT INTO t VALUES (4)") } != nil)
            #expect(try await waiter.value("SELECT group_concat(a) FROM t", as: String.self) == "2")
            #expect(try await log.line("An administrator has ended a session")["dqlite.session"] == first.id)
            await holder.close()
            await waiter.close()
        }
    }

    @Test func endedStatementIsNotRepeatedAndItsClientContinues() async throws {
        try await Self.withShop {
            $0.storage.slowStatement = .milliseconds(50)
        } _: { address, cluster, log in
            let configuration = DqliteClientConfiguration(seeds: [address], database: "shop")
            try await DqliteClient.withClient(configuration: configuration, logger: Self.quiet) { client in
                async let failure = Self.error {
                    _ = try await client.value(Self.endless, as: Int.self, options: Self.patient)
                }
                let line = try await log.line("A statement is slow", containing: "WITH RECURSIVE")
                let session = try await cluster.session { $0.isRunning }
                #expect(line["dqlite.session"] == session.id && line["client.address"] == session.clientAddress)
                #expect(line["dqlite.database"] == "shop" && !"\(line)".contains("secret"))
                // Another session on the same connection is not affected.
                try await client.withTransaction { transaction in
                    try await transaction.execute("INSERT INTO t VALUES (1)")
                    try await cluster.endSession(session.id)
                    try await transaction.execute("INSERT INTO t VALUES (2)")
                }
                let error = await failure
                #expect(error?.server?.message == "interrupted: an administrator has ended the session")
                #expect(try await client.value(Self.count, as: Int.self) == 2)
            }
        }
    }

    @Test(arguments: [Encoding.dqlite, .protobuf])
    func endedTransactionRunsAgainIfItsClientAsks(encoding: Encoding) async throws {
        try await Self.withShop { address, cluster, _ in
            var configuration = DqliteClientConfiguration(seeds: [address], database: "shop")
            (configuration.connection.encoding, configuration.callTimeout) = (encoding, .seconds(100))
            try await DqliteClient.withClient(configuration: configuration, logger: Self.quiet) { client in
                var runs = 0
                try await client.withTransaction(repeatable: true) { transaction in
                    runs += 1
                    try await transaction.execute("INSERT INTO t VALUES (\(runs))")
                    if runs == 1 { try await cluster.endSession(cluster.session { $0.holdsWriteLock }.id) }
                }
                #expect(try await client.value("SELECT group_concat(a) FROM t", as: String.self) == "2")
            }
        }
    }

    /// The dqlite encoding could not say that the outcome of an interrupted commit is unknown.
    @Test func commitThatHasBegunSucceeds() async throws {
        let log = RecordedLog()
        try await DqliteTestCluster.with(nodes: 2, logger: Logger(label: "test") { _ in log }) {
            ($0.consensus.electionTimeout, $0.consensus.commitTimeout) = (.seconds(30), .seconds(60))
        } _: { nodes in
            let connection = try await Self.connect(nodes.addresses[0], .dqlite)
            let other = try await Self.connect(nodes.addresses[0])
            try await connection.execute("CREATE TABLE t (a); BEGIN IMMEDIATE; INSERT INTO t VALUES (1)")
            nodes.pause(2)
            async let failure = Self.error { try await connection.execute("COMMIT") }
            // A `DqliteCluster` would wait for the paused node.
            var number: UInt64?
            while number == nil {
                let sessions = try await other.ask(ListSessionsRequest(), .defaults).sessions
                number = sessions.first { $0.statement == "COMMIT" && !$0.holdsWriteLock }?.number
            }
            let request = EndSessionRequest(number: number ?? 0)
            async let ending = Self.error { _ = try await other.ask(request, .defaults) }
            _ = try await log.line("An administrator has ended a session")
            nodes.resume(2)
            let errors = await (failure, ending)
            #expect(errors.0 == nil && errors.1 == nil)
            #expect(try await other.value(Self.count, as: Int.self) == 1)
            // The last of two nodes would try for an election timeout to transfer its leadership.
            try await other.removeMember(2)
            await connection.close()
            await other.close()
        }
    }

    @Test func clientsInTheProcessAndTheirLiveQueriesContinue() async throws {
        let migrations = DqliteMigrations([DqliteMigration("0001", sql: "CREATE TABLE t (a)")])
        try await DqliteTestCluster.withDatabases(nodes: 1, migrations: migrations) { nodes in
            let database = try nodes.database(1)
            let query: DqliteQuery = "SELECT count(*) FROM t"
            var counts = database.observe { try await $0.value(query, as: Int.self) }.makeAsyncIterator()
            #expect(try await counts.next() == 0)
            let sessions = try await database.cluster.sessions().sessions
            #expect(sessions.contains { $0.statement == "SELECT count(*) FROM t" })
            #expect(sessions.allSatisfy { $0.clientAddress == nil })
            for session in sessions { try await database.cluster.endSession(session.id) }
            try await database.execute("INSERT INTO t VALUES (1)")
            #expect(try await counts.next() == 1)
        }
    }

    @Test func listNamesMissingMembersAndOldIDsEndNothing() async throws {
        try await DqliteTestCluster.with(nodes: 1) { nodes in
            try await nodes.start(2, role: .standby)
            let (addresses, cluster) = (nodes.addresses, DqliteCluster(members: nodes.addresses, logger: Self.quiet))
            var ids: [String] = []
            for _ in 0..<2 {
                await nodes.stop(1)
                try await nodes.start(1) { $0.start = .automatic }
                _ = try await nodes.leader()
                let connection = try await Self.connect(addresses[0])
                for id in ids { #expect(try await !cluster.endSession(id)) }
                ids.append(try await cluster.session { _ in true }.id)
                await connection.close()
            }
            await nodes.stop(2)
            let connection = try await Self.connect(addresses[0])
            let list = try await cluster.sessions()
            #expect(!list.sessions.isEmpty && list.members.map(\.problem) == [nil, "it accepts no connection"])
            #expect(await Self.error { try await cluster.endSession(ids[0]) }?.code == .connectFailed)
            #expect(await Self.error { try await cluster.endSession("shop") }?.code == .invalidConfiguration)
            await connection.close()
        }
    }

    @Test(arguments: [false, true])
    func logNamesTheHolderButTheErrorDoesNot(isTimeoutOfClient: Bool) async throws {
        try await Self.withShop {
            $0.timeouts.write = isTimeoutOfClient ? .seconds(100) : .milliseconds(20)
            $0.storage.slowStatement = .milliseconds(20)
        } _: { address, _, log in
            let (holder, waiter) = (try await Self.connect(address), try await Self.connect(address))
            try await holder.execute("BEGIN IMMEDIATE; INSERT INTO t\nVALUES ('literal')")
            let message = "A writer has timed out, because this session holds the write lock"
            let options = DqliteCallOptions(timeout: isTimeoutOfClient ? .milliseconds(100) : .seconds(100))
            let error = await Self.error { try await waiter.execute("DELETE FROM t", options: options) }
            #expect(error != nil && !String(reflecting: error).contains("literal"))
            let line = try await log.line(message)
            #expect(line["dqlite.statement"] == #""INSERT INTO t VALUES (?)""#)
            #expect(!"\(log.events.withLock { $0 })".contains("literal"))
            #expect(line["dqlite.idle"] != nil && line["dqlite.lock_held"] != nil)
            #expect(line["waiter.address"] != nil && line["waiter.address"] != line["client.address"])
            await holder.close()
            await waiter.close()
        }
    }

    @Test func logHasLimitsAndDeletionsButNoErrors() async throws {
        try await Self.withShop {
            $0.storage.transactionIdleLimit = .milliseconds(50)
            $0.storage.maximumStatementDuration = .seconds(2)
        } _: { address, _, log in
            let (idle, busy) = (try await Self.connect(address), try await Self.connect(address, .dqlite))
            try await idle.execute("BEGIN IMMEDIATE")
            #expect(await Self.error { _ = try await busy.value(Self.endless, as: Int.self) } != nil)
            let message = "Ended a statement or a transaction at a limit"
            for (reason, sql) in [("idle for 50 ms", "BEGIN"), ("--maximum-statement-duration", "WITH RECURSIVE")] {
                let line = try await log.line(message, containing: reason)
                #expect(line["dqlite.statement"]?.contains(sql) == true && line["dqlite.database"] == "shop")
                #expect(line["client.address"]?.hasPrefix("127.0.0.1:") == true)
            }
            await busy.close()
            #expect(await Self.error { try await idle.deleteDatabase("missing") } != nil)
            try await idle.deleteDatabase("shop")
            #expect(log.lines("Deleted a database").map { $0["dqlite.database"] } == ["shop"])
            let events = log.events.withLock { $0 }
            #expect(events.allSatisfy { $0.level < .error } && !"\(events)".contains("secret"))
            await idle.close()
        }
    }

    @Test func rateIsLimitedForEachSubjectAndForAll() {
        let (rate, start) = (LogRate<Int>(), NIODeadline.uptimeNanoseconds(0))
        let admitted = (0..<100).compactMap { rate.admit(0, about: "\($0 % 20)", now: start) }
        #expect(admitted.count == 16 && rate.admit(1, now: start) == 1)
        // Every event is counted in the end.
        let later = (100..<116).compactMap { rate.admit(0, about: "\($0)", now: start + .seconds(10)) }
        #expect(later.count == 16 && (admitted + later).reduce(0, +) == 116)
    }
}

extension DqliteCluster {
    /// Waits for a session that meets a condition.
    fileprivate func session(where condition: (DqliteSessionList.Session) -> Bool) async throws
        -> DqliteSessionList.Session
    {
        while true {
            if let session = try await self.sessions().sessions.first(where: condition) { return session }
            try await Task.sleep(for: .milliseconds(10))
        }
    }
}

extension RecordedLog {
    /// Returns the metadata of the lines with a message that the default level shows.
    fileprivate func lines(_ message: String) -> [[String: String]] {
        self.events.withLock { $0 }.filter { $0.message == message && $0.level >= .notice }
            .map { $0.metadata.mapValues { "\($0)" } }
    }

    /// Waits for such a line.
    fileprivate func line(_ message: String, containing text: String = "address") async throws -> [String: String] {
        while true {
            if let line = self.lines(message).first(where: { "\($0)".contains(text) }) { return line }
            try await Task.sleep(for: .milliseconds(5))
        }
    }
}
