import DqliteEngine
import DqliteLog
import DqliteRaft
import TestTraits
import Testing

@testable import DqliteNode

@Suite(.exclusive) struct StorageConfigurationTests {
    private func configuration(
        _ change: (inout DqliteNodeConfiguration.Storage) -> Void = { _ in }
    ) -> DqliteNodeConfiguration {
        var configuration = DqliteNodeConfiguration(
            address: .hostname("127.0.0.1", port: 0), dataDirectory: "data")
        configuration.storage.memory.bytes = nil
        change(&configuration.storage)
        return configuration
    }

    @Test func nodesCheckpointAtDifferentMomentsWithinTheirSettings() {
        let configuration = self.configuration()
        let engines = (1...5).map { configuration.engine(of: NodeID($0), in: "databases") }
        let (pages, limits) = (engines.map(\.checkpointPages).sorted(), engines.map(\.checkpointIdleLimit).sorted())
        #expect(pages[0] >= 3072 && pages[4] <= 4096 && limits[0] >= .seconds(22.5) && limits[4] <= .seconds(30))
        #expect(zip(pages, pages.dropFirst()).allSatisfy { $1 - $0 > 100 })
        #expect(zip(limits, limits.dropFirst()).allSatisfy { $1 - $0 > .seconds(1) })
    }

    @Test func defaultsMatchEngineAndLog() throws {
        let configuration = self.configuration()
        try configuration.validate()
        let (engine, expected) = (
            configuration.engine(of: NodeID(0), in: "databases"), EngineConfiguration(directory: "databases")
        )
        let differences = zip(Mirror(reflecting: engine).children, Mirror(reflecting: expected).children)
            .filter { "\($0.value)" != "\($1.value)" }
        #expect(differences.map(\.0.label) == ["sessionNumberBase"])
        #expect(configuration.log == LogConfiguration())
    }

    @Test func forwardsEverySetting() throws {
        let configuration = self.configuration {
            $0.batchesInFlight = 2
            $0.maximumTransactionSize = 100 << 20
            $0.maximumStatementDuration = .seconds(10)
            $0.maximumTransactionDuration = .seconds(3)
            $0.transactionIdleLimit = .seconds(4)
            $0.softMemoryLimit = 5 << 20
            $0.hardMemoryLimit = 600 << 20
            $0.checkpointPages = 7
            $0.checkpointIdleLimit = .seconds(8)
            $0.maximumLogSize = 9 << 30
            $0.logSegmentSize = 2 << 20
        }
        try configuration.validate()
        let (engine, log) = (configuration.engine(of: NodeID(0), in: "databases"), configuration.log)
        #expect(engine.batchesInFlight == 2 && !engine.pacesGroups)
        #expect(engine.maximumTransactionSize == 100 << 20)
        #expect(engine.maximumStatementDuration == .seconds(10))
        #expect(engine.maximumTransactionDuration == .seconds(3))
        #expect(engine.transactionIdleLimit == .seconds(4))
        #expect(engine.softMemoryLimit == 5 << 20)
        #expect(engine.hardMemoryLimit == 600 << 20)
        #expect(engine.checkpointPages == 7)
        #expect(engine.checkpointIdleLimit == .seconds(8))
        #expect(log.maximumLogSize == 9 << 30)
        #expect(log.segmentSize == 2 << 20)
        // A batch can contain two transactions of the maximum size.
        #expect(log.maximumBatchSize >= 2 * engine.maximumTransactionSize)
    }

    @Test(
        arguments: [
            ("batchesInFlight", { @Sendable in $0.batchesInFlight = 0 }),
            ("maximumTransactionSize", { $0.maximumTransactionSize = 1 << 10 }),
            ("maximumTransactionSize", { $0.maximumTransactionSize = .max }),
            ("maximumTransactionSize", { $0.maximumTransactionSize = .min }),
            ("maximumStatementDuration", { $0.maximumStatementDuration = .zero }),
            ("maximumTransactionDuration", { $0.maximumTransactionDuration = .zero }),
            ("transactionIdleLimit", { $0.transactionIdleLimit = .seconds(Int64.max) }),
            ("softMemoryLimit", { $0.softMemoryLimit = 1 << 40 }),
            ("hardMemoryLimit", { $0.hardMemoryLimit = 100 << 10 }),
            ("hardMemoryLimit", { $0.hardMemoryLimit = 0 }),
            ("checkpointPages", { $0.checkpointPages = .max }),
            ("checkpointIdleLimit", { $0.checkpointIdleLimit = .seconds(-1) }),
            ("maximumLogSize", { $0.maximumLogSize = 1 << 20 }),
            ("logSegmentSize", { $0.logSegmentSize = 4096 }),
            ("logSegmentSize", { $0.logSegmentSize = 600 << 20 }),
        ] as [(String, @Sendable (inout DqliteNodeConfiguration.Storage) -> Void)])
    func rejectsInvalidSettings(name: String, change: @Sendable (inout DqliteNodeConfiguration.Storage) -> Void) {
        let error = self.configuration(change).faults.first
        #expect(error?.code == .invalidConfiguration)
        #expect(error?.message.hasPrefix("storage.\(name) is ") == true)
    }
}
