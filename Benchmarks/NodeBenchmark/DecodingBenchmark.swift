import BenchmarkSupport
import DqliteClient
import Foundation
import Logging
import NodeProcess

/// Compares the CPU time of three ways to decode rows: column by column, as tuples, and as records. Typed queries use
/// records.
enum DecodingBenchmark {
    static func run(in directory: URL, rounds: Int, rows: Int) async throws {
        let node = try await ChildProcess.node(on: directory.appending(path: "data"))
        defer { node.kill() }
        try await SelectBenchmark.fill(port: node.port, rows: rows)
        for encoding in [DqliteConnectionConfiguration.Encoding.protobuf, .dqlite] {
            try await DqliteConnection.withConnection(
                to: .hostname("127.0.0.1", port: node.port), database: SelectConversation.database,
                configuration: DqliteConnectionConfiguration(encoding: encoding),
                logger: Logger(label: "node-benchmark")
            ) { connection in
                let rows = try await connection.query("SELECT id, name, price FROM item").collect()
                try self.compare(rows, rounds: rounds, name: encoding == .dqlite ? "dqlite" : "protobuf")
            }
        }
    }

    private static func compare(_ rows: [DqliteRow], rounds: Int, name: String) throws {
        let decoders: [(name: String, run: (DqliteRow) throws -> Item)] = [
            (
                "columns by hand",
                { row in
                    var cells = row.makeIterator()
                    return Item(
                        id: try cells.next()!.decode(), name: try cells.next()!.decode(),
                        price: try cells.next()!.decode())
                }
            ),
            (
                "tuple",
                { row in
                    let (id, name, price) = try row.decode((Int64, String, Double?).self)
                    return Item(id: id, name: name, price: price)
                }
            ),
            ("record", { row in try row.decode(Item.self) }),
        ]
        var times = decoders.map { _ in [Double]() }
        for _ in 0..<rounds {
            for (index, decoder) in decoders.enumerated() {
                let start = ProcessFigures.ownProcessorTime()
                var sum: Int64 = 0
                for row in rows { sum += try decoder.run(row).id }
                let time = ProcessFigures.ownProcessorTime() - start
                guard sum == Int64(rows.count) * Int64(rows.count + 1) / 2 else { fatalError("wrong rows") }
                times[index].append(time / Double(rows.count))
            }
        }
        let tuple = median(times[1])
        for (decoder, times) in zip(decoders, times) {
            printLine(
                "decode, \(name), \(decoder.name)".padded(40), format(median(times) * 1e9, 0).leftPadded(8),
                "ns/row", format(median(times) / tuple, 2).leftPadded(8), "x tuple")
        }
    }
}

private struct Item: DqliteRecord {
    var id: Int64
    var name: String
    var price: Double?

    init(id: Int64, name: String, price: Double?) {
        self.id = id
        self.name = name
        self.price = price
    }

    init(from row: inout DqliteRowDecoder) throws(DqliteDecodingError) {
        self.id = try row.decode()
        self.name = try row.decode()
        self.price = try row.decode()
    }
}
