import DqliteTesting
import Foundation
import TestTraits
import Testing

/// Runs functions that return the structs of tables, and amounts of money.
@Suite(.exclusive, .timeLimit(.minutes(2)))
struct TableRecordTests {
    private static let ada = Invoice(id: 1, name: "Ada", email: "a@example.org", paid: .zero)
    private static let bob = Invoice(id: 2, name: "Bob", email: "b@example.org", paid: .zero)

    private func withInvoices(_ body: (DqliteClient) async throws -> Void) async throws {
        try await DqliteTestCluster.with(nodes: 1, migrations: Migrations.all) { _, database in
            for invoice in [Self.ada, Self.bob] {
                #expect(try await database.addInvoice(name: invoice.name, email: invoice.email) == invoice)
            }
            try await database.execute("INSERT INTO line VALUES (1, 499, 2), (1, 5, 1)")
            try await body(database)
        }
    }

    @Test func amountsKeepTheirUnit() async throws {
        try await self.withInvoices { database in
            let id: Invoice.ID = 1
            let paid = try await database.pay(amount: DqliteMoney(cents: 5_00), id: id)
            let due = try await database.invoiceTotal(id: id) - paid
            #expect("\(due)" == "5.03")
            #expect(try await database.value("SELECT sum(paid) FROM invoice", as: Int.self) == 500)
            #expect(try await database.invoice(id: id)?.paid == paid)
        }
    }

    @Test func missingRowOfAnOuterJoinIsNil() async throws {
        try await self.withInvoices { database in
            let ids: [Int] = [1, 2]
            let rows = try await database.invoicesWithLines(ids: ids).collect()
            let lines = Dictionary(grouping: rows, by: \.invoice).mapValues { $0.compactMap(\.line) }
            #expect(lines.mapValues { $0.map(\.price.cents) } == [Self.ada: [499, 5], Self.bob: []])

            let id: BookmarkRecord.ID = try await database.addBookmark(url: URL(filePath: "/a"), tags: [])
            let found: [BookmarksOfInvoicesRow] = try await database.bookmarksOfInvoices().collect()
            #expect(found.map(\.bookmark?.id) == [id, nil] && found.map(\.email) == [Self.ada.email, Self.bob.email])
            #expect(try JSONDecoder().decode([BookmarksOfInvoicesRow].self, from: JSONEncoder().encode(found)) == found)
        }
    }

    @Test func rowNeverSwapsItsColumns() async throws {
        try await self.withInvoices { database throws in
            func invoices(_ columns: String) async throws -> [Invoice] {
                try await database.records("SELECT \(unescaped: columns) FROM invoice", as: Invoice.self).collect()
            }
            for columns in ["*, 1", "id, email, name, paid", "7, *", "id, email AS EMAIL, trim(name) AS name, paid"] {
                #expect(try await invoices(columns) == [Self.ada, Self.bob], "\(columns)")
            }
            for (columns, reason) in [
                ("id, trim(name), email, paid", "lacks \"name\""),
                ("id, name, email AS e_mail, paid", "lacks \"email\""),
                ("id, name, email, paid, 7 AS id", "another column \"id\""),
            ] {
                let error: DqliteError? = await #expect(throws: DqliteError.self) { try await invoices(columns) }
                #expect(error?.localizedDescription.contains(reason) == true, "\(columns)")
            }
            var batch = DqliteBatch()
            let key: DqliteBatchStatement<[Invoice]> = batch.reversedInvoices()
            #expect(try await database.execute(batch)[key] == [Self.ada, Self.bob])
            #expect(try await database.reversedInvoices().collect() == [Self.ada, Self.bob])
        }
    }
}
