import ArgumentParser
import DqliteClient
import DqliteNode
import Foundation
import Logging
import NIOCore
import ServiceLifecycle
import Synchronization
import UnixSignals

/// A server application that contains a node of the cluster, and writes to the cluster. The demo runs it in three
/// processes.
struct MemberCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(commandName: "member", shouldDisplay: false)

    @Option var id: UInt64
    @Option(parsing: .upToNextOption, help: "The ports of all members, in the order of their IDs.") var ports: [Int]
    @Option var dataDir: String
    @Option(help: "The number of the writer's first write.") var firstWrite: Int

    func run() async throws {
        // Ctrl-C also sends SIGINT to this process. Ignore the signal, because the demo stops the process.
        signal(SIGINT, SIG_IGN)
        signal(SIGPIPE, SIG_IGN)
        DqliteLogOutput.bootstrap()
        var logger = Logger(label: "member-\(self.id)")
        logger.logLevel = .notice

        let addresses = self.ports.map { DqliteAddress.hostname("127.0.0.1", port: $0) }
        var configuration = DqliteNodeConfiguration(address: addresses[Int(self.id) - 1], dataDirectory: self.dataDir)
        configuration.id = self.id
        // Node 1 creates the cluster, and the others join it. After a restart, a node ignores this setting.
        if self.id > 1 { configuration.start = .join(addresses) }
        let node = DqliteNode(configuration: configuration, logger: logger)

        let client = DqliteClient(configuration: .init(seeds: addresses, database: Table.database), logger: logger)
        let writer = Writer(id: self.id, client: client, firstWrite: self.firstWrite)
        let instructions = InstructionHandler(
            node: node, writer: writer, dump: URL(filePath: self.dataDir + ".db"),
            instructions: Instruction.received())

        let group = ServiceGroup(
            services: [node, client, writer, LeadershipReporter(node: node), instructions],
            gracefulShutdownSignals: [.sigterm], logger: logger)
        do {
            try await group.run()
        } catch {
            MemberEvent.failed("\(error)").report()
            throw ExitCode.failure
        }
    }
}

/// Reports when the node is ready, and each change of its term or leadership.
struct LeadershipReporter: Service {
    let node: DqliteNode

    func run() async throws {
        try await cancelWhenGracefulShutdown {
            _ = try await self.node.waitUntilReady()
            MemberEvent.ready.report()
            for await leadership in try self.node.leadershipChanges() {
                MemberEvent.leadership(term: leadership.term, isLeader: leadership.isServing).report()
            }
            try? await gracefulShutdown()
        }
    }
}

/// Carries out the demo's instructions.
struct InstructionHandler: Service {
    let node: DqliteNode
    let writer: Writer
    let dump: URL
    let instructions: AsyncStream<Instruction>

    func run() async throws {
        try await cancelWhenGracefulShutdown {
            for await instruction in self.instructions {
                switch instruction {
                case .write: self.writer.isWriting.store(true, ordering: .relaxed)
                case .pause: self.writer.isWriting.store(false, ordering: .relaxed)
                case .dump:
                    // A node that has just restarted may not have received the database yet.
                    let database = (try? await self.node.dump(database: Table.database)) ?? ByteBuffer()
                    try Data(database.readableBytesView).write(to: self.dump)
                    MemberEvent.dumped.report()
                }
            }
        }
    }
}
