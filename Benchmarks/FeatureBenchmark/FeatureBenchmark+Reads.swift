import BenchmarkSupport
import Dqlite
import Foundation

extension FeatureBenchmark {
    private struct Account: Codable, DqliteRecord {
        var id: Int
        var token: UUID
        var name, email: String
        var note: String?
        var balance: Int
        var score: Double
        var isActive: Bool
        var created: Date
        var settings: String
    }

    private struct Wide: Codable, DqliteRecord {
        var i0, i1, i2, i3, i4, i5, i6, i7, i8, i9: Int
        var r0, r1, r2, r3, r4, r5, r6, r7, r8, r9: Double
        var t0, t1, t2, t3, t4, t5, t6, t7, t8, t9: String
    }

    private static let account = """
        n, printf('%08x-0000-4000-8000-%012x', n, n * 7919), 'Customer ' || n, 'customer' || n || '@example.com',
        iif(n % 3, 'prefers to be called in the morning', NULL), n * 37 % 100000, n / 8.0, n % 2,
        datetime(1700000000 + n * 61, 'unixepoch'), json_object('plan', 'plan ' || (n % 5), 'seats', n % 40)
        """

    /// Compares `Decodable` records with generated rows.
    func records() async throws {
        let wide = ["n * 1#", "n / 4.0 + #", "'text # of ' || n"].flatMap { value in
            (0..<10).map { value.replacing("#", with: "\($0)") }
        }
        try await self.fill(
            ("account", Self.size(20_000), Self.account), ("wide", Self.size(5000), wide.joined(separator: ", ")))
        let encoder = JSONEncoder()
        encoder.outputFormatting = .sortedKeys
        try await self.compare(
            "Decodable, 10 columns : generated",
            ours: { try await self.database.records("SELECT * FROM account", as: Account.self).collect() },
            theirs: { try await self.database.accounts().collect() },
            areSame: { try encoder.encode($0) == encoder.encode($1) })
        try await self.compare(
            "Decodable, 30 columns : generated",
            ours: { try await self.database.records("SELECT * FROM wide", as: Wide.self).collect() },
            theirs: { try await self.database.wideRows().collect() },
            areSame: { try encoder.encode($0) == encoder.encode($1) })
    }

    /// Compares parents that have 10 children each with a join that builds the same values.
    func children() async throws {
        let count = Self.size(2000)
        let plain = try await self.fill(
            ("invoice", count, "n, 'Invoice ' || n"), ("line", count * 10, "n, (n + 9) / 10, 'Item ' || n, n % 997"))
        let join = try plain.prepare(
            """
            SELECT invoice.id, name, line.id, item, price FROM invoice JOIN line ON line.invoice = invoice.id
            ORDER BY invoice.id
            """)
        func joined() throws -> [InvoicesRow] {
            var invoices: [InvoicesRow] = []
            try join.run {
                let id = join.integer(0)
                if invoices.last?.id != id {
                    invoices.append(InvoicesRow(id: id, name: join.text(1), lines: DqliteChildren(wrappedValue: [])))
                }
                invoices[invoices.count - 1].lines.wrappedValue.append(
                    LineRecord(id: join.integer(2), invoice: id, item: join.text(3), price: join.integer(4)))
            }
            return invoices
        }
        try await self.compare(
            "Parents with DqliteChildren", ours: { try await self.database.invoices().collect() }, theirs: joined,
            areSame: { $0.map(\.name) == $1.map(\.name) && $0.map(\.lines) == $1.map(\.lines) })
    }

    /// Compares short reads by key.
    func reads() async throws {
        let count = Self.size(10_000)
        let plain = try await self.fill(("account", count + 100, Self.account))
        func compare(
            _ title: String, _ sql: String, keys: (Int) -> [Int] = { [$0] }, query: ([Int]) -> DqliteQuery
        ) async throws {
            let statement = try plain.prepare(sql)
            let calls = (1...count).map(keys)
            func ours() async throws -> [String] {
                var texts: [String] = []
                for keys in calls {
                    for try await text in try await self.database.values(query(keys), as: String.self) {
                        texts.append(text)
                    }
                }
                return texts
            }
            func theirs() throws -> [String] {
                var texts: [String] = []
                for keys in calls { try statement.run(keys) { texts.append(statement.text(0)) } }
                return texts
            }
            try await self.compare(title, ours: ours, theirs: theirs, areSame: { $0 == $1 })
        }
        try await compare("Read by key with ->>", "SELECT settings ->> 'plan' FROM account WHERE id = ?") {
            "SELECT settings ->> 'plan' FROM account WHERE id = \($0[0])"
        }
        try await compare("Read by key with nullif", "SELECT nullif(name, '') FROM account WHERE id = ?") {
            "SELECT nullif(name, '') FROM account WHERE id = \($0[0])"
        }
        try await compare(
            "Read by key with CURRENT_TIMESTAMP",
            "SELECT name FROM account WHERE id = ? AND created < CURRENT_TIMESTAMP"
        ) { "SELECT name FROM account WHERE id = \($0[0]) AND created < CURRENT_TIMESTAMP" }
        try await compare("Read by key with LIKE", "SELECT name FROM account WHERE id = ? AND name LIKE 'cust%'") {
            "SELECT name FROM account WHERE id = \($0[0]) AND name LIKE 'cust%'"
        }
        try await compare(
            "Read by a list of 10 keys", "SELECT name FROM account WHERE id IN (?, ?, ?, ?, ?, ?, ?, ?, ?, ?)",
            keys: { first in (0..<10).map { first + $0 * 7 } },
            query: { "SELECT name FROM account WHERE id IN \(list: $0)" })
    }

    /// Compares two selects by key in a `read` closure with the same selects without it.
    func closure() async throws {
        let count = Self.size(2000)
        try await self.fill(("line", count * 2, "n, n, 'Item ' || n, n % 997"))
        func select(_ id: Int, on queryable: some DqliteQueryable) async throws -> [LineRecord] {
            [try await queryable.line(id: id), try await queryable.line(id: count + id)]
        }
        func lines(_ read: (Int) async throws -> [LineRecord]) async throws -> [LineRecord] {
            var lines: [LineRecord] = []
            for id in 1...count { lines += try await read(id) }
            return lines
        }
        try await self.compare(
            "Two selects in read : without it",
            ours: { try await lines { id in try await self.database.read { try await select(id, on: $0) } } },
            theirs: { try await lines { try await select($0, on: self.database) } }, areSame: { $0 == $1 })
    }

    /// Compares the steps of a list whose caller chooses the order with those of the plain statement for that order.
    func order() async throws {
        try await self.fill(("ticket", Self.size(100_000), "n, 'Ticket ' || n, n * 60, n * 7919 % 100003"))
        func run(_ list: () async throws -> [Int]) async throws -> (ids: [Int], steps: Double) {
            _ = try await list()
            _ = StepCounter.takeSteps(ofStatementsWith: "FROM ticket")
            return (try await list(), Double(StepCounter.takeSteps(ofStatementsWith: "FROM ticket")))
        }
        let chosen = try await run { try await self.database.tickets(sort: "due").collect().map(\.id) }
        let plain = try await run { try await self.database.ticketsByDueDate().collect().map(\.id) }
        guard chosen.steps > 0, plain.steps > 0 else { throw Failure(message: "the node has not kept the statement") }
        try Self.check(chosen.ids == plain.ids, "order")
        Rounds.show("Chosen order : plain order, steps", [(chosen.steps, plain.steps)], digits: 0)
    }
}
