import Dqlite

/// The OLTP workloads of sysbench, on one table and with uniformly distributed keys.
enum Sysbench {
    private static let keys: ClosedRange<Int> = 1...100_000

    static func pointSelect(on database: some DqliteQueryable, _ random: inout Random) async throws {
        _ = try await database.point(id: random.number(Self.keys))
    }

    static func readOnly(on database: some DqliteQueryable, _ random: inout Random) async throws {
        try await database.read { try await Self.select(in: $0, &random) }
    }

    static func readWrite(on database: some DqliteQueryable, _ random: inout Random) async throws {
        let updated: String = random.digits(groups: 10)
        let inserted: String = random.digits(groups: 10)
        let pad: String = random.digits(groups: 5)
        try await database.write { transaction in
            try await Self.select(in: transaction, &random)
            try await transaction.updateIndexed(id: random.number(Self.keys))
            try await transaction.updateUnindexed(c: updated, id: random.number(Self.keys))
            let id: Int = random.number(Self.keys)
            try await transaction.removeRow(id: id)
            try await transaction.addRow(id: id, k: random.number(Self.keys), c: inserted, pad: pad)
        }
    }

    private static func select(in transaction: DqliteTransaction, _ random: inout Random) async throws {
        for _ in 0..<10 { try await Self.pointSelect(on: transaction, &random) }
        var first: Int = random.number(Self.keys)
        _ = try await transaction.simpleRange(first: first, last: first + 99).collect()
        first = random.number(Self.keys)
        _ = try await transaction.sumOfRange(first: first, last: first + 99)
        first = random.number(Self.keys)
        _ = try await transaction.orderedRange(first: first, last: first + 99).collect()
        first = random.number(Self.keys)
        _ = try await transaction.distinctRange(first: first, last: first + 99).collect()
    }
}
