import Dqlite
import DqliteTesting
import Foundation
import TestTraits
import Testing

/// A `Date` is neither stored in an INTEGER column nor compared with one, on any route (rule 94).
@Suite(.exclusive, .timeLimit(.minutes(3)), .serialized)
struct DateColumnTests {
    private static let schema = "CREATE TABLE job (due INTEGER, at DATETIME, details TEXT)"
    private static let date = Date(timeIntervalSince1970: 1_800_000_000)

    private static func expectRefusal(
        sourceLocation: SourceLocation = #_sourceLocation, _ body: () async throws -> Void
    ) async {
        let error = await #expect(throws: DqliteError.self, sourceLocation: sourceLocation) { try await body() }
        for word in ["job.due", "UnixSeconds", "convert", "DateAsText"] {
            #expect(error?.description.contains(word) == true, "\(error as Any)", sourceLocation: sourceLocation)
        }
        #expect(error?.outcome == .notCommitted, sourceLocation: sourceLocation)
    }

    @Test(arguments: [Route.ownNode, .socket, .localReads]) func everyRouteRefusesTheDate(route: Route) async throws {
        try await route.with { client, database async throws in
            try await database.execute(DqliteQuery(unsafeSQL: Self.schema))
            let (date, day) = (Self.date, try #require(DqliteDay(Self.date)))
            func select(_ due: some DqliteEncodable) -> DqliteQuery { "SELECT at FROM job WHERE due < \(due)" }
            // After a few runs, the statement runs on the caller's thread.
            for _ in 0..<4 { _ = try await client.query(select(5)).collect() }
            let queries: [DqliteQuery] = [
                select(date), select(date), select(day), select(Optional(date)),
                "SELECT at FROM job WHERE due IN \(list: [date, date + 1])",
                // The client rewrites this one.
                "SELECT at FROM job WHERE details ->> 'due' < \(date) AND due < \(date)",
            ]
            for query in queries { await Self.expectRefusal { _ = try await client.query(query).collect() } }
            await Self.expectRefusal { _ = try await client.read { try await $0.query(select(date)).collect() } }
            await Self.expectRefusal { _ = try await client.read { try await $0.execute("SELECT 1; \(select(date))") } }
            await Self.expectRefusal { for try await _ in client.observe(select(date)) { break } }
            guard route != .localReads else { return }

            let insert: DqliteQuery = "INSERT INTO job (due) VALUES (\(date))"
            var batch = DqliteBatch()
            batch.add("INSERT INTO job (at) VALUES (\(date))")
            batch.add(insert)
            await Self.expectRefusal { try await client.execute(insert) }
            await Self.expectRefusal { try await client.execute("DELETE FROM job WHERE due < \(date)") }
            await Self.expectRefusal { _ = try await client.execute(batch) }
            try await client.write { transaction in
                for _ in 0..<4 { try await transaction.execute("INSERT INTO job (due) VALUES (\(Date?.none))") }
                await Self.expectRefusal { try await transaction.execute(insert) }
                await Self.expectRefusal {
                    try await transaction.insert(
                        into: "job", columns: ["at", "due"], rows: (0..<600).map { _ in (date, date) })
                }
                try await transaction.withPreparedStatement("UPDATE job SET due = ?") { statement in
                    try await statement.execute(5)
                    await Self.expectRefusal { try await statement.execute(date) }
                }
            }
            let stored: String = try await database.value("SELECT group_concat(quote(due) || quote(at)) FROM job")
            #expect(stored == "5NULL,5NULL,5NULL,5NULL")
        }
    }

    @Test func followerRefusesTheDateInItsTurn() async throws {
        try await TurnCluster.with(Self.schema) { turns in
            let results = await turns.run(10) { transaction, _ in
                try await transaction.execute("INSERT INTO job (at) VALUES (\(Self.date))")
                await Self.expectRefusal { try await transaction.execute("UPDATE job SET due = \(Self.date)") }
            }
            for result in results { try result.get() }
            #expect(try await turns.leader.value("SELECT count(at) - count(due) FROM job", as: Int.self) == 10)
            if isTimeSimulated { #expect(turns.counts.replayed + turns.counts.moved > 0) }
        }
    }

    @Test(arguments: Route.writing) func namedFormsAndColumnsForDatesWork(route: Route) async throws {
        try await route.with { client, _ async throws in
            try await client.execute(DqliteQuery(unsafeSQL: Self.schema))
            let (anHourAgo, nextYear) = (Date() - 3600, Date() + 365 * 86400)
            for date in [anHourAgo, nextYear] {
                let seconds = DqliteStored<DqliteForm.UnixSeconds>(date)
                try await client.execute("INSERT INTO job (due, at) VALUES (\(seconds), \(date))")
            }
            let due: DqliteQuery = "SELECT at FROM job WHERE at <= CURRENT_TIMESTAMP AND due <= unixepoch()"
            #expect(try await client.values(due, as: Date.self).collect() == [anHourAgo])
            #expect(try await client.execute("DELETE FROM job WHERE at < \(Date() - 7 * 86400)").changes == 0)
            let text = DqliteStored<DqliteForm.DateAsText>(Self.date)
            try await client.execute("INSERT INTO job (due) VALUES (\(text))")
            let kept: String = try await client.value("SELECT due FROM job WHERE due = \(text)")
            #expect(kept == "2027-01-15 08:00:00")
        }
    }
}
