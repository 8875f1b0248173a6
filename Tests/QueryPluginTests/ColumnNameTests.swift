import DqliteTesting
import Foundation
import TestTraits
import Testing

/// Decodes generated rows from results whose columns have similar names, equal names, or another order.
@Suite(.exclusive, .timeLimit(.minutes(2)))
struct ColumnNameTests {
    private func withRows(_ body: (DqliteClient) async throws -> Void) async throws {
        try await DqliteTestCluster.with(nodes: 1, migrations: Migrations.all) { _, database in
            try await database.execute(
                """
                INSERT INTO member VALUES (1, 'old', 'new'), (2, 'former', 'current');
                INSERT INTO visit VALUES (10, 1, 20);
                INSERT INTO pair VALUES (1, 2);
                INSERT INTO invoice (name, email) VALUES ('Ada', '');
                INSERT INTO line VALUES (1, 499, 2)
                """)
            try await body(database)
        }
    }

    @Test func exactNameWinsDuringARename() async throws {
        try await self.withRows { database throws in
            let members = try await database.records("SELECT * FROM member", as: MemberRecord.self).collect()
            #expect(members.map(\.username) == ["new", "current"])
            #expect(try await database.members().collect() == members)
            let visit = try await database.record("SELECT * FROM visit", as: VisitRecord.self)
            #expect(visit == VisitRecord(member: 1, createdAt: 20))
        }
    }

    @Test(arguments: ["ab, a_b", "ab AS AB, a_b AS A_B", "7, ab, 8 AS a__b, a_b"])
    func similarNamesKeepTheirValues(columns: String) async throws {
        try await self.withRows { database throws in
            let pair = try await database.record("SELECT \(unescaped: columns) FROM pair", as: PairRecord.self)
            #expect(pair == PairRecord(aB: 1, ab: 2))
        }
    }

    @Test func orderOfAQueryReplacesTheNames() async throws {
        try await self.withRows { database throws in
            var query: DqliteQuery = "SELECT 1 AS ab, 2 AS a_b, 3"
            // The last query shows that the statement has not kept an order.
            for (order, a, b): ([Int]?, Int, Int) in [([], 1, 2), ([2, 0], 3, 1), (nil, 2, 1)] {
                query.columnOrder = order
                let expected = PairRecord(aB: a, ab: b)
                var batch = DqliteBatch()
                batch.add(query)
                #expect(try await database.execute(batch).outputs[0].record() == expected)
                #expect(try await database.record(query) == expected)
                #expect(try await database.optionalRecord(query) == expected)
                #expect(try await database.records(query).collect() == [expected])
            }
            for order in [[0, 3], [-1, 0], [0]] {
                query.columnOrder = order
                await #expect(throws: DqliteError.self) { try await database.record(query, as: PairRecord.self) }
            }
        }
    }

    @Test func equalNamesAreTakenInOrder() async throws {
        try await self.withRows { database throws in
            let query: DqliteQuery = "SELECT a.username, a.id, b.id FROM member a, member b WHERE a.id < b.id"
            let row = try await database.record(query, as: MembersTwiceRow.self)
            #expect(row == MembersTwiceRow(id: 1, username: "new", id2: 2))
            #expect(try await database.membersTwice().collect() == [row])
        }
    }

    @Test func embeddedViewDoesNotFillItsTableInAnotherOrder() async throws {
        try await self.withRows { database throws in
            let lines = try await database.reversedLines().collect().map(\.r)
            #expect(lines.map { [$0.invoice, $0.quantity] } == [[1, 2]])
        }
    }

    @Test(arguments: [("'invoice', 1, 'price', 499", "quantity"), ("'invoice', 1, 'quantity', 2", "price")])
    func errorNamesTheKeyThatAChildLacks(keys: String, missing: String) async throws {
        try await self.withRows { database throws in
            let line = LineRecord(invoice: 1, price: DqliteMoney(cents: 499), quantity: 2)
            #expect(try await database.linesOfInvoice(id: 1).wrappedValue == [line])
            let error = await #expect(throws: DqliteError.self) {
                try await database.value("SELECT json_object(\(unescaped: keys))", as: DqliteChildren<LineRecord>.self)
            }
            #expect(error?.localizedDescription.contains("too few for LineRecord: it lacks \"\(missing)\"") == true)
        }
    }
}
