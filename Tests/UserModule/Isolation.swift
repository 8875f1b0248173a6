import DqliteClient
import DqliteTesting
import Foundation
import Logging

/// Runs an actor on a queue that code can recognize, so that a failure names its line instead of ending the program.
nonisolated final class ShopExecutor: SerialExecutor {
    static let key = DispatchSpecificKey<Bool>()
    private let queue = DispatchQueue(label: "shop")

    init() { self.queue.setSpecific(key: Self.key, value: true) }

    func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        self.queue.async { job.runSynchronously(on: self.asUnownedSerialExecutor()) }
    }
}

/// State of the actor, which is not Sendable.
nonisolated final class Books {
    func touch(line: Int = #line) { expect(DispatchQueue.getSpecific(key: ShopExecutor.key) == true, line: line) }

    nonisolated(nonsending) func read(_ source: some DqliteQueryable, line: Int = #line) async throws {
        self.touch(line: line)
        expect(try await source.itemName(id: 1) == "lamp", line: line)
        self.touch(line: line)
    }

    nonisolated(nonsending) func store(in source: some DqliteQueryable) async throws {
        try await source.write { try await self.read($0) }
        self.touch()
    }
}

/// No closure here captures `self`, because the compiler would then return to the actor without the library's help.
actor Shop {
    private let executor = ShopExecutor()
    private let books = Books()

    nonisolated var unownedExecutor: UnownedSerialExecutor { self.executor.asUnownedSerialExecutor() }

    func use(_ source: some DqliteQueryable) async throws {
        try await self.runStatements(source)
        try await self.runClosures(source)
        try await self.books.store(in: source)
        self.books.touch()
    }

    private func runStatements(_ source: some DqliteQueryable) async throws {
        try await source.execute("UPDATE item SET color = \(Color.red)")
        self.books.touch()
        for try await _ in try await source.query("SELECT 1") { self.books.touch() }
        for try await _ in try await source.itemsSince(start: Date(timeIntervalSince1970: 0)) { self.books.touch() }
        let rows = try await source.itemsSince(start: Date(timeIntervalSince1970: 0)).collect()
        self.books.touch()
        expect(rows.map(\.name) == ["lamp"])
        try? await source.addItem(name: "lamp")
        self.books.touch()

        var batch = DqliteBatch()
        batch.sellItem(id: 1)
        let key = batch.item(id: 1)
        let item = try await source.execute(batch)[key]
        self.books.touch()
        expect(item.state == .sold && item.color == .red)
        expect(try Set([item, JSONDecoder().decode(ItemRecord.self, from: JSONEncoder().encode(item))]).count == 1)
    }

    private func runClosures(_ source: some DqliteQueryable) async throws {
        let books = self.books
        try await source.write { transaction in
            books.touch()
            try await transaction.write { try await books.read($0) }
            try await transaction.read { try await books.read($0) }
            try await transaction.withOptimisticTransaction(repeatable: false) { snapshot, _ in
                try await books.read(snapshot)
            }
            try await transaction.withPreparedStatement("SELECT ?") { statement in
                try await statement.execute(1)
                books.touch()
            }
            try? await transaction.write { try await $0.addItem(name: "lamp") }
            books.touch()
        }
        books.touch()
        try await source.read { try await books.read($0) }
        books.touch()
        try await source.withTransaction { try await books.read($0) }
        books.touch()
        try await source.read(repeatable: true) { try await books.read($0) }
        books.touch()
        try await source.withOptimisticTransaction(repeatable: false) { snapshot, _ in try await books.read(snapshot) }
        books.touch()
        try await source.withOptimisticTransaction(repeatable: true) { snapshot, writes in
            try await books.read(snapshot)
            writes.sellItem(id: 1)
        }
        books.touch()
        try? await source.write { _ in throw ShopError.taken }
        books.touch()
    }

    func useSessions(of client: DqliteClient) async throws {
        let books = self.books
        try await client.withConnection { try await books.read($0) }
        books.touch()
        try await client.withConnection { try await self.use($0) }
    }

    func connect(to addresses: [DqliteAddress]) async throws {
        let (books, logger) = (self.books, Logger(label: "shop"))
        let configuration = DqliteClientConfiguration(seeds: addresses, database: "test")
        let leader = try await DqliteClient.withClient(configuration: configuration, logger: logger) { client in
            try await books.store(in: client)
            return try await client.withConnection { try await $0.leader() }
        }
        books.touch()
        guard let leader else { return expect(false) }
        try await DqliteConnection.withConnection(to: leader.address, database: "test", logger: logger) {
            try await books.store(in: $0)
        }
        books.touch()
    }

    func startCluster() async throws {
        let books = self.books
        try await DqliteTestCluster.with(nodes: 1, migrations: Migrations.all) { _, client in
            try await books.read(client)
        }
        books.touch()
    }
}
