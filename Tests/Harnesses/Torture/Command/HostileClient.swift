import DqliteClient
import DqliteFraming
import DqliteProtocol
import Logging
import NIOCore
import NIOPosix
import NodeProcess
import TestSupport
import TortureChecks

/// A client that tries to stall, crash, or fill the cluster with a few requests. It chooses them at random, and ignores
/// the responses.
struct HostileClient: Sendable {
    static let database = "hostile.db"

    let client: DqliteClient
    /// The ports of the nodes.
    let ports: [Int]
    let run: RunState

    private enum Attack: CaseIterable {
        /// A statement that never ends, or needs much time or memory.
        case statement
        /// 70 endless queries at the same time, each in a session of its own.
        case sessions
        /// 70 endless queries at the same time, each on a connection of its own.
        case connections
        /// Many new databases.
        case databases
        /// Connections that send nothing.
        case idleConnections
        /// Requests for dumps whose responses are not read.
        case unreadDumps
    }

    func run(seed: UInt64) async {
        var random = SeededRandom(seed: seed)
        while !self.run.isOver {
            let attack = random.once(in: 2) ? .statement : Attack.allCases.randomElement(using: &random)!
            let number = random.below(1000)
            switch attack {
            case .statement: await self.execute(Self.statements[number % Self.statements.count])
            case .sessions: await self.openSessions()
            case .connections: await self.openConnections()
            case .databases: await self.createDatabases(from: number)
            case .idleConnections: await self.connect(times: 200, sending: ByteBuffer())
            case .unreadDumps: await self.connect(times: 3, sending: Self.dumpRequest)
            }
            await pause(.milliseconds(random.below(50)))
        }
    }

    private static let endless = "WITH RECURSIVE n(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM n) SELECT max(x) FROM n"

    private static let statements: [String] = {
        let additions = String(repeating: "+1", count: 900)
        let nested = (1...30).map { "a\($0)(x) AS (SELECT x\(additions) FROM a\($0 - 1))" }.joined(separator: ", ")
        let doubled = (1...23).map { "a\($0) AS (SELECT x FROM a\($0 - 1) UNION ALL SELECT x FROM a\($0 - 1))" }
        let values = Array(repeating: "randomblob(60000000)", count: 40).joined(separator: ", ")
        return [
            Self.endless,
            "DELETE FROM large WHERE a = (\(Self.endless))",
            "INSERT INTO large SELECT instr(zeroblob(30000000), zeroblob(15000000) || x'01')",
            "SELECT length(replace(hex(zeroblob(8000000)), hex(zeroblob(4000000)) || '1', ''))",
            "SELECT trim(hex(zeroblob(4000000)), replace(hex(zeroblob(4000000)), '0', 'x') || '0')",
            "SELECT count(*) FROM large WHERE hex(a) LIKE '%\(String(repeating: "0", count: 900))1%'",
            "SELECT count(*) FROM large, large, large, large",
            "WITH a0(x) AS (SELECT rowid FROM sqlite_schema), \(nested) SELECT x FROM a30",
            "WITH a0(x) AS (SELECT 1), \(doubled.joined(separator: ", ")) SELECT count(*) FROM a23",
            "SELECT \(values)",
            "WITH n AS (SELECT randomblob(100000) AS b UNION ALL SELECT randomblob(100000) FROM n) "
                + "SELECT b FROM n ORDER BY b",
            "INSERT INTO large VALUES (zeroblob(1000000))",
            "DELETE FROM large",
        ]
    }()

    private func execute(_ sql: String) async {
        _ = try? await self.client.execute(DqliteQuery(unsafeSQL: sql), options: .init(timeout: .seconds(2)))
    }

    private func openSessions() async {
        try? await self.client.withConnection { connection in
            await withTaskGroup(of: Void.self) { group in
                for _ in 0..<70 {
                    group.addTask {
                        guard let session = try? await connection.openSession() else { return }
                        _ = try? await session.query(
                            DqliteQuery(unsafeSQL: Self.endless), options: .init(timeout: .seconds(2))
                        ).collect()
                        await session.close()
                    }
                }
            }
        }
    }

    /// Only the leader runs the queries.
    private func openConnections() async {
        await withTaskGroup(of: Void.self) { group in
            for port in self.ports {
                for _ in 0..<70 {
                    group.addTask {
                        try? await DqliteConnection.withConnection(
                            to: .hostname("127.0.0.1", port: port), database: Self.database,
                            configuration: Certificates.connection(), logger: Logger(label: "hostile")
                        ) { connection in
                            _ = try await connection.query(
                                DqliteQuery(unsafeSQL: Self.endless), options: .init(timeout: .seconds(2))
                            ).collect()
                        }
                    }
                }
            }
        }
    }

    private func createDatabases(from number: Int) async {
        try? await self.client.withConnection { connection in
            for index in number..<number + 20 {
                let session = try await connection.openSession(database: "hostile-\(index).db")
                _ = try? await session.execute("CREATE TABLE IF NOT EXISTS t (a)")
                await session.close()
            }
        }
    }

    private static let dumpRequest: ByteBuffer = {
        var buffer = ByteBuffer()
        buffer.writeInteger(Preface.dqlite, endianness: .little)
        try? buffer.writeDqliteRequest(DumpRequest(name: Self.database))
        return buffer
    }()

    /// Opens connections to each node, sends a request, and closes them after a second without reading anything.
    private func connect(times: Int, sending request: ByteBuffer) async {
        var channels: [any Channel] = []
        for port in self.ports {
            for _ in 0..<times {
                let channel = try? await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
                    .channelOption(.autoRead, value: false).connect(host: "127.0.0.1", port: port).get()
                guard let channel else { break }
                if request.readableBytes > 0 { try? await channel.writeAndFlush(request) }
                channels.append(channel)
            }
        }
        await pause(.seconds(1))
        for channel in channels { try? await channel.close() }
    }
}
