import BenchmarkSupport
import DqliteClient
import Foundation
import NIOCore
import Synchronization
import TestSupport

/// A client with one connection that runs one operation at a time.
struct Client: Sendable {
    let connection: DqliteConnection
    private let workload: Workload
    private let data: Dataset
    private let insert: DqlitePreparedStatement?
    private let select: DqlitePreparedStatement?
    private let backoff: Backoff
    private var random: SeededRandom

    /// The node returned an unexpected result.
    struct UnexpectedResult: Error { var what: String }

    init(
        _ workload: Workload, _ data: Dataset, _ connection: DqliteConnection, backoff: Backoff, seed: Int
    ) async throws {
        self.workload = workload
        self.data = data
        self.connection = connection
        self.backoff = backoff
        self.random = SeededRandom(seed: UInt64(seed))
        self.insert = if let sql = workload.insert { try await connection.prepare(sql) } else { nil }
        self.select = if let sql = workload.select { try await connection.prepare(sql) } else { nil }
    }

    /// - Parameter stopFlag: Ends the round early when it is set.
    func run(_ round: Round, stopFlag: StopFlag) async throws -> Samples {
        var client = self
        var samples = Samples(round)
        var start = NIODeadline.now()
        while start < round.end, !stopFlag.isSet {
            samples.failures += try await client.runOnce()
            let end = NIODeadline.now()
            samples.add(from: start, to: end)
            start = end
        }
        return samples
    }

    /// Runs one operation, and repeats it while the node is busy.
    ///
    /// - Returns: The number of attempts that failed because the node was busy.
    private mutating func runOnce() async throws -> Int {
        var failures = 0
        let reads = self.workload.insert == nil || self.workload == .mix && self.random.below(5) != 0
        while true {
            do {
                try await reads ? self.read() : self.write()
                return failures
            } catch let error where isBusy(error) {
                failures += 1
                try await self.backoff.wait(afterFailures: failures, &self.random)
            }
        }
    }

    private mutating func read() async throws {
        guard let select else { return }
        switch self.workload {
        case .scan:
            var count = 0
            for try await _ in try await select.query() { count += 1 }
            guard count == self.data.rows else { throw UnexpectedResult(what: "\(count) of \(self.data.rows) rows") }
        case .blobReads:
            let blobs = try await select.query(self.random.below(Workload.blobs) + 1).decode(ByteBuffer.self).collect()
            guard blobs.first?.readableBytes == Workload.blobSize else { throw UnexpectedResult(what: "missing blob") }
        default:
            let id = self.random.below(self.data.rows) + 1
            let rows = try await select.query(id).decode((Int, String, Double).self).collect()
            guard rows.first?.0 == id else { throw UnexpectedResult(what: "missing row \(id)") }
        }
    }

    private mutating func write() async throws {
        guard let insert else { return }
        switch self.workload {
        case .transactions:
            var random = self.random
            try await self.connection.withTransaction { _ in
                for _ in 0..<Workload.rowsPerTransaction {
                    try await insert.execute(random.below(1_000_003), Double(random.below(9973)) / 4, Workload.note)
                }
            }
            self.random = random
        case .bulk:
            var bindings = DqliteBindings()
            for _ in 0..<Workload.rowsPerTransaction {
                bindings.append(.integer(Int64(self.random.below(1_000_003))))
                bindings.append(.text(Workload.note))
            }
            let values = bindings
            try await self.connection.withTransaction { _ in try await insert.execute(bindings: values) }
        case .batches:
            var batch = DqliteBatch()
            for _ in 0..<Workload.rowsPerBatch {
                batch.add(
                    "INSERT INTO entry (account, note) VALUES (\(self.random.below(1_000_003)), \(Workload.note))")
            }
            _ = try await self.connection.execute(batch)
        case .blobInserts: try await insert.execute(self.data.blob)
        default:
            try await insert.execute(
                self.random.below(1_000_003), Double(self.random.below(9973)) / 4, Workload.note)
        }
    }
}

/// A flag that ends a round early.
final class StopFlag: Sendable {
    private let value = Atomic(false)
    var isSet: Bool { self.value.load(ordering: .relaxed) }
    func set() { self.value.store(true, ordering: .relaxed) }
}

/// Returns `true` if the node returned SQLITE_BUSY because another client is writing. The request has changed nothing
/// in this case.
func isBusy(_ error: any Error) -> Bool { (error as? DqliteError)?.isBusy == true }
