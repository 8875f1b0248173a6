import Dqlite
import Foundation
import TestTraits
import Testing

private struct Sale: Codable, Equatable, DqliteRecord {
    var id: Int
    var paidAt: DqliteStored<DqliteForm.UnixSeconds>?
    var isGift: Bool
    var price: Decimal
    var note: String
    var reminders: [Date]
}

/// Has the members of a generated row, which is not always `Codable`.
private struct SaleRecord: Equatable, DqliteRecord {
    var weight: DqliteValue
    var paidAt: Date?

    init(from row: inout DqliteRowDecoder) throws(DqliteDecodingError) {
        self.weight = try row.decode()
        self.paidAt = try row.decode(DqliteStored<DqliteForm.UnixSeconds>?.self)?.value
    }

    static var dqliteColumnNames: [String] { ["weight", "paid_at"] }
}

private struct Item: Codable, Equatable, DqliteRecord {
    @DqliteChildren var sales: [Sale]
}

@Suite(.exclusive, .timeLimit(.minutes(1))) struct ChildrenTests {
    @Test func childEqualsTheRowOfItsTable() async throws {
        try await Route.socket.with { client, _ in
            func children<Record: DqliteRecord>(_ sql: String, as _: Record.Type) async throws -> [Record] {
                try await client.value("SELECT \(unescaped: sql)", as: DqliteChildren<Record>.self).wrappedValue
            }
            let note: String = "\u{301}\"}],:\n😀\\"
            try await client.execute(
                """
                CREATE TABLE sale (id, paid_at, is_gift, price, note, reminders, weight);
                INSERT INTO sale VALUES (\(Int.max), 1800000000, 1, '0.1234567890123456789', \(note), '[1000]', 1.0),
                    (-1, NULL, 0, 2.5, '', '[]', 9e999)
                """)
            let sales: [Sale] = try await client.records("SELECT * FROM sale", as: Sale.self).collect()
            let records: [SaleRecord] = try await client.records("SELECT * FROM sale", as: SaleRecord.self).collect()
            #expect(sales[0].paidAt?.value.timeIntervalSince1970 == 1_800_000_000)
            for reminders in ["reminders", "json(reminders)"] {
                let array = """
                    json_group_array(json_object('id', id, 'paid_at', paid_at, 'is_gift', is_gift, 'price', price,
                        'note', note, 'reminders', \(reminders), 'weight', weight))
                    """
                #expect(try await children("\(array) FROM sale", as: SaleRecord.self) == records)
                let items: [Item] = try await children("json_object('sales', \(array)) FROM sale", as: Item.self)
                #expect(items.map(\.sales) == [sales])
                #expect(try JSONDecoder().decode([[String: [Sale]]].self, from: JSONEncoder().encode(items)).count == 1)
            }
            let ordered = """
                json_group_array(o) FROM (SELECT json_object('weight', weight, 'paid_at', paid_at) AS o FROM sale
                    ORDER BY id LIMIT 2)
                """
            #expect(try await children(ordered, as: SaleRecord.self) == records.reversed())
            for none in ["NULL", "' [ ] '"] { #expect(try await children(none, as: Sale.self) == []) }
            for wrong in [
                "", "[", "[1]", "[null]", "{}", #"{"weight"}"#, #"{"weight":1,"paid":1}"#, #"{"weight":x,"paid_at":1}"#,
            ] {
                let error = await #expect(throws: DqliteError.self) {
                    try await children("'\(wrong)'", as: SaleRecord.self)
                }
                #expect(error?.code == .decoding, "\(wrong)")
            }
        }
    }
}
