import TestTraits
import Testing

/// A `Decimal` beside a column with cents must say which unit it has.
@Suite(.exclusive) struct CentsTests {
    private func messages(_ sql: String) -> [String] {
        SampleSchema.generate(
            sql, settings: "column: bill.due Decimal cents\ncolumn: bill.rate Decimal",
            schema: "CREATE TABLE bill (id INTEGER PRIMARY KEY, due INTEGER NOT NULL, rate TEXT NOT NULL)"
        ).messages
    }

    @Test(arguments: [
        "-- param: x Decimal\nSELECT id FROM bill WHERE due + 1000 <= :x",
        "-- param: x Decimal\nSELECT rate FROM bill GROUP BY rate HAVING sum(due) > :x",
        "-- param: x Decimal\nUPDATE bill SET due = due - :x RETURNING id",
        "-- param: x Decimal\nUPDATE bill SET due = :x, rate = :x RETURNING id",
        "-- column: x Decimal\nSELECT sum(due) AS x FROM bill",
    ])
    func decimalWithoutFormIsRejected(_ sql: String) {
        let messages = self.messages(sql)
        #expect(messages.map { $0.contains("error: bill.due contains cents") } == [true], "\(messages)")
        #expect(!self.messages(sql.replacing("Decimal", with: "Decimal cents")).contains { $0.contains("error") })
    }

    @Test(arguments: [
        "-- param: x Decimal\nSELECT id FROM bill WHERE due <= :x",
        "-- param: x Decimal\nSELECT id FROM bill WHERE id + 1 <= :x",
        "-- param: x Decimal standard\nUPDATE bill SET due = round(due * :x) RETURNING id",
        "UPDATE bill SET due = :due, rate = :rate RETURNING *",
    ])
    func knownUnitIsAccepted(_ sql: String) { #expect(self.messages(sql) == []) }
}
