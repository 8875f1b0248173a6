import BenchmarkSupport
import DqliteClient
import Foundation
import Logging
import NodeProcess
import TestSupport

/// Measures how fast a node fills, reads, and reopens a database that is larger than the memory that the node may use.
struct LargeDatabaseBenchmark {
    static let database = "large.db"
    static let rowsPerTransaction = 1000
    static let rowSize = 1000

    var directory: URL
    /// The size of the data in bytes.
    var size: Int
    /// The number of rows to read with separate queries.
    var reads: Int

    private var data: URL { self.directory.appending(path: "data") }
    private let clock = ContinuousClock()

    init(directory: URL, size: Int, reads: Int) {
        self.directory = directory
        self.size = size
        self.reads = reads
    }

    func run() async throws {
        printLine(
            "database of \(self.size / 1_000_000) MB, filled in transactions of \(Self.rowsPerTransaction) rows "
                + "with \(Self.rowSize) bytes each")
        var rows = self.size / Self.rowSize
        try await self.fillAndRead(rows: rows)
        try await self.updateOneRow()
        rows += try await self.fillAndKill(rows: rows)
        let (node, duration) = try await self.restart()
        defer { node.kill() }
        show("restart after SIGKILL", "\(milliseconds(duration)) until the first row was read (target: < 1000 ms)")
        let count = try await self.connected(to: node) {
            try await $0.query("SELECT count(*) FROM item").decode(Int.self).collect()
        }
        try self.check(count == [rows], "\(rows) rows were acknowledged, but \(count) exist")
        show("rows", "\(rows) acknowledged, none lost")
    }

    /// The database has unexpected content.
    struct UnexpectedResult: Error { var what: String }

    private func check(_ isRight: Bool, _ what: @autoclosure () -> String) throws {
        guard isRight else { throw UnexpectedResult(what: what()) }
    }

    // MARK: Steps

    private func fillAndRead(rows: Int) async throws {
        let node = try await ChildProcess.node(on: self.data)
        defer { node.kill() }
        let watch = MemoryWatch(node.id)
        defer { watch.stop() }
        try await self.connected(to: node) { connection in
            try await connection.execute("CREATE TABLE item (id INTEGER PRIMARY KEY, data BLOB NOT NULL)")
            var start = self.clock.now
            try await self.fill(connection, from: 0, to: rows)
            self.showRate("fill", bytes: rows * Self.rowSize, since: start)
            let sizes = Disk.size(of: self.data, file: Self.database)
            self.show("database file", "\(megabytes(sizes.file)) of \(megabytes(sizes.all)) in the data directory")
            self.show("memory while filling", watch.takePeak())

            start = self.clock.now
            try await connection.withPreparedStatement("SELECT data FROM item WHERE id = ?") { select in
                var random = SeededRandom(seed: 1)
                for _ in 0..<self.reads {
                    let id = Int(random.next() % UInt64(rows)) + 1
                    let found = try await select.query(id).decode([UInt8].self).collect()
                    try self.check(found.first?.count == Self.rowSize, "row \(id) is missing")
                }
            }
            let rate = Double(self.reads) / (self.clock.now - start).inSeconds
            self.show("random rows, one client", "\(format(rate, 0)) per second")
            self.show("memory while reading", watch.takePeak())

            start = self.clock.now
            var count = 0
            for try await row in try await connection.query(
                "SELECT id, data FROM item", options: .init(timeout: .seconds(600)))
            {
                count += row.count == 2 ? 1 : 0
            }
            try self.check(count == rows, "got \(count) rows instead of \(rows)")
            self.showRate("full scan to the client", bytes: rows * Self.rowSize, since: start)
            self.show("memory while scanning", watch.takePeak())
        }
        if let memory = ProcessFigures.memory(of: node.id) {
            self.show("peak resident memory", "\(megabytes(memory.highWaterMark)) (target: < 200 MB)")
        }
        let stopping = self.clock.now
        try await node.stop()
        self.show("stop after SIGTERM", milliseconds(self.clock.now - stopping))
    }

    /// Measures how many bytes the node writes to disk before it responds to an update of one row, and how many more it
    /// writes until it has stopped.
    private func updateOneRow() async throws {
        let endedBefore = ProcessFigures.bytesWrittenByEndedChildren()
        let (node, duration) = try await self.restart()
        defer { node.kill() }
        self.show(
            "restart after SIGTERM", "\(milliseconds(duration)) until the first row was read (target: < 1000 ms)")
        var written: [Int] = []
        try await self.connected(to: node) { connection in
            // Measure the second update, because the first one after a start has additional costs.
            for row in [1, 2] {
                written += [ProcessFigures.bytesWritten(by: node.id)].compactMap(\.self)
                let id = self.size / Self.rowSize / 3 * row
                try await connection.execute("UPDATE item SET data = zeroblob(\(Self.rowSize)) WHERE id = \(id)")
            }
        }
        written += [ProcessFigures.bytesWritten(by: node.id)].compactMap(\.self)
        try await node.stop()
        guard let endedBefore, written.count == 3, let ended = ProcessFigures.bytesWrittenByEndedChildren() else {
            return
        }
        self.show(
            "update of one row",
            "\(kilobytes(written[2] - written[1])) written before the response; "
                + "\(kilobytes(ended - endedBefore - written[2])) more for two updates until the node had stopped")
    }

    /// Writes many rows and kills the node immediately after the last acknowledgment. Returns the number of rows.
    private func fillAndKill(rows: Int) async throws -> Int {
        let node = try await ChildProcess.node(on: self.data)
        defer { node.kill() }
        let more = max(Self.rowsPerTransaction, rows / 10)
        try await self.connected(to: node) { connection in
            try await self.fill(connection, from: rows, to: rows + more)
            node.kill()
        }
        self.show("written before SIGKILL", megabytes(more * Self.rowSize))
        return more
    }

    private func restart() async throws -> (ChildProcess, Duration) {
        let start = self.clock.now
        let node = try await ChildProcess.node(on: self.data)
        do {
            let rows = try await self.firstRow(of: node)
            try self.check(rows == [Self.rowSize], "the first row is missing")
        } catch {
            node.kill()
            throw error
        }
        return (node, self.clock.now - start)
    }

    /// Reads the first row. Retries for up to 60 seconds, because the cluster may not have a leader yet.
    private func firstRow(of node: ChildProcess) async throws -> [Int] {
        let end = self.clock.now + .seconds(60)
        while true {
            do {
                return try await self.connected(to: node) {
                    try await $0.query("SELECT length(data) FROM item WHERE id = 1").decode(Int.self).collect()
                }
            } catch let error as DqliteError {
                guard self.clock.now < end else { throw error }
                try await Task.sleep(for: .milliseconds(1))
            }
        }
    }

    private func fill(_ connection: DqliteConnection, from first: Int, to end: Int) async throws {
        let values = repeatElement("(?)", count: Self.rowsPerTransaction).joined(separator: ", ")
        try await connection.withPreparedStatement("INSERT INTO item (data) VALUES \(values)") { insert in
            var random = SeededRandom(seed: UInt64(first))
            for _ in stride(from: first, to: end, by: Self.rowsPerTransaction) {
                var bindings = DqliteBindings()
                for _ in 0..<Self.rowsPerTransaction { bindings.append(random.bytes(Self.rowSize)) }
                let values = bindings
                try await connection.withTransaction { _ in try await insert.execute(bindings: values) }
            }
        }
    }

    @discardableResult
    private func connected<Value>(
        to node: ChildProcess, _ body: (DqliteConnection) async throws -> Value
    ) async throws -> Value {
        var configuration = DqliteConnectionConfiguration()
        configuration.callTimeout = .seconds(60)
        return try await DqliteConnection.withConnection(
            to: .hostname("127.0.0.1", port: node.port), database: Self.database, configuration: configuration,
            logger: Logger(label: "cluster-benchmark"), body)
    }

    // MARK: Output

    private func show(_ name: String, _ value: String) { printLine("  " + name.padded(26) + value) }

    private func showRate(_ name: String, bytes: Int, since start: ContinuousClock.Instant) {
        let seconds = (self.clock.now - start).inSeconds
        self.show(name, "\(format(seconds, 1)) s, \(format(Double(bytes) / seconds / 1e6, 1)) MB/s")
    }
}

private func megabytes(_ bytes: Int) -> String { format(Double(bytes) / 1e6, 1) + " MB" }
private func kilobytes(_ bytes: Int) -> String { format(Double(bytes) / 1e3, 1) + " kB" }
private func milliseconds(_ duration: Duration) -> String { format(duration.inSeconds * 1000, 0) + " ms" }

extension SeededRandom {
    /// Returns bytes that cannot be compressed. They are the same in each run.
    mutating func bytes(_ count: Int) -> [UInt8] {
        [UInt8](unsafeUninitializedCapacity: count) { memory, initialized in
            let raw = UnsafeMutableRawBufferPointer(memory)
            for offset in stride(from: 0, to: count & ~7, by: 8) {
                raw.storeBytes(of: self.next(), toByteOffset: offset, as: UInt64.self)
            }
            for offset in count & ~7..<count { raw[offset] = UInt8(truncatingIfNeeded: self.next()) }
            initialized = count
        }
    }
}
