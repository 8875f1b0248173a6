import Dqlite
import DqliteTesting
import Synchronization
import TestSupport

/// An outbox with `whileLeading`, and a record of what it has sent.
final class Outbox: Sendable {
    static let migrations = DqliteMigrations([
        DqliteMigration("1", sql: "CREATE TABLE outbox (id INTEGER PRIMARY KEY, text TEXT)")
    ])

    private let texts = Mutex<[String]>([])
    private let deliver: @Sendable () async throws -> Void

    /// - Parameter deliver: The rest of a send, after its text has left.
    init(deliver: @escaping @Sendable () async throws -> Void = {}) { self.deliver = deliver }

    var sent: [String] { self.texts.withLock { $0 } }
    var sentCount: Int { self.texts.withLock { $0.count } }

    func sendOutbox(of database: DqliteDatabase) async throws {
        @Sendable func send(_ text: String) async throws {
            self.texts.withLock { $0.append(text) }
            try await self.deliver()
        }

        try await database.whileLeading {
            for try await rows in database.observe("SELECT id, text FROM outbox ORDER BY id LIMIT 100") {
                for row in rows {
                    let (id, text) = try row.decode((Int, String).self)
                    try await send(text)
                    try await database.execute("DELETE FROM outbox WHERE id = \(id)")
                }
            }
        }
    }
}

extension DqliteCallOptions {
    /// Options for calls that must not time out on a busy machine.
    static var patient: DqliteCallOptions { DqliteCallOptions(timeout: .seconds(60)) }
}

extension DqliteConfiguration {
    /// Sets timeouts that a busy machine does not reach.
    mutating func makePatient() {
        (self.callTimeout, self.handoverTimeout) = (.seconds(60), .seconds(60))
        // The last node of a test waits this long for a successor when it stops.
        self.node.consensus.electionTimeout = .seconds(3)
        self.client.probeTimeout = .seconds(10)
    }
}

extension DqliteQueryable {
    func post(_ texts: [String]) async throws {
        try await self.execute(
            "INSERT INTO outbox (text) SELECT value FROM json_each(\(DqliteJSON(texts)))", options: .patient)
    }

    func waitUntilOutboxIsEmpty() async throws {
        try await eventually {
            try await self.value("SELECT count(*) FROM outbox", as: Int.self, options: .patient) == 0
        }
    }
}
