import DqliteTesting
import Foundation
import TestTraits
import Testing

struct Details: Codable, Hashable { var pages: [Int] }
/// A type that is not `Hashable`.
struct Draft: Codable { var text: String }
enum Color: String, DqliteCodable, Codable { case red }
/// A type that is not `Codable`.
struct Secret: RawRepresentable, DqliteCodable { var rawValue: String }

/// An application that wrote its own conformance keeps it.
extension PaymentsRow: Equatable {
    static func == (left: Self, right: Self) -> Bool { left.amount == right.amount }
}

/// Runs functions with the types of `queries.conf`, and checks what they store.
@Suite(.exclusive, .timeLimit(.minutes(2)))
struct GeneratedTypeTests {
    private static let id = UUID(uuidString: "f81d4fae-7dec-11d0-a765-00a0c91e6bf6")!
    /// 2027-01-15 00:00:00 UTC
    private static let day = Date(timeIntervalSince1970: 1_799_971_200)

    private func withDatabase(_ body: (DqliteClient) async throws -> Void) async throws {
        try await DqliteTestCluster.with(nodes: 1, migrations: Migrations.all) { _, database in try await body(database)
        }
    }

    @Test func functionBindsTheFormThatItCompares() async throws {
        struct Meta: Codable { var id: UUID, at: Date }
        try await self.withDatabase { database in
            try await database.execute("INSERT INTO account VALUES (\(Self.id))")
            let json = try await database.value(
                "SELECT \(DqliteJSON(Meta(id: Self.id, at: Self.day)))", as: String.self)
            func compare(_ amount: Decimal) async throws -> [Bool?] {
                let row = try await database.compareForms(
                    amount: amount, limit: 7, amounts: [1, 7], json: json, id: Self.id, at: Self.day - 1, ids: [Self.id]
                )
                return [row.less, row.equal, row.listed, row.same, row.later, row.found == 1]
            }
            #expect(try await compare(5) == [false, true, true, true, true, true])
            await #expect(throws: DqliteError.self) { try await compare(Decimal(1) / 3) }
        }
    }

    /// Each column has another time, so that mixed-up columns would show.
    private static func time(_ hours: Double) -> Date { self.day + hours * 3600 }

    private static let sample = Sample(
        id: id, upper: id, grdb: time(1), go: time(2), iso: time(3), script: time(4), day: day, seconds: time(5),
        milliseconds: time(7), real: time(8) + 0.5, julian: time(6))

    /// The same values as other programs write them.
    private static let literals = """
        x'f81d4fae7dec11d0a76500a0c91e6bf6', 'F81D4FAE-7DEC-11D0-A765-00A0C91E6BF6', '2027-01-15 01:00:00.000',
        '2027-01-15 02:00:00+00:00', '2027-01-15T03:00:00Z', '2027-01-15T04:00:00.000Z', '2027-01-15',
        unixepoch('2027-01-15 05:00'), unixepoch('2027-01-15 07:00') * 1000, unixepoch('2027-01-15 08:00') + 0.5,
        julianday('2027-01-15 06:00')
        """

    @Test func batchesUseTheSameForms() async throws {
        try await self.withDatabase { database in
            var batch = DqliteBatch()
            batch.addSamples([(id: Self.id, seconds: Self.time(5))], requiringChanges: 1)
            let all = batch.sampleTimes()
            let (found, missing) = (batch.sampleTime(id: Self.id), batch.sampleTime(id: UUID()))
            let next = batch.nextDay(time: Self.day)
            let added = batch.addBookmark(url: try #require(URL(string: "https://swift.org/")), tags: [])
            let stored = batch.add("SELECT seconds = unixepoch('2027-01-15 05:00') FROM sample")
            let results = try await database.execute(batch)
            #expect(try results[all] == [Self.time(5)] && results[found] == Self.time(5) && results[missing] == .none)
            #expect(try results[next] == Self.time(24) && results[added] == BookmarkID(rawValue: 1))
            #expect(try results[stored].value(as: Bool.self))
        }
    }

    @Test func optimisticTransactionsUseTheSameForms() async throws {
        try await self.withDatabase { database in
            for expected in [nil, Self.time(5)] {
                let ((seen, times), results) = try await database.withOptimisticTransaction(repeatable: true) {
                    snapshot, writes in
                    let seen = try await snapshot.sampleTime(id: Self.id) ?? nil
                    if seen == nil { writes.addSamples([(id: Self.id, seconds: Self.time(5))]) }
                    return (seen, writes.sampleTimes())
                }
                let stored = try results[times]
                #expect(seen == expected && stored == [Self.time(5)])
            }
        }
    }

    @Test func valuesAreStoredInTheirForms() async throws {
        try await self.withDatabase { database in
            let row = Self.sample
            let added = try await database.addSample(
                id: row.id, upper: row.upper, grdb: row.grdb, go: row.go, iso: row.iso, script: row.script,
                day: row.day,
                seconds: row.seconds, milliseconds: row.milliseconds, real: row.real, julian: row.julian)
            #expect(added == row)
            let sql = "SELECT count(*) FROM (SELECT * FROM sample INTERSECT SELECT \(Self.literals))"
            #expect(try await database.value(DqliteQuery(unsafeSQL: sql), as: Int.self) == 1)
        }
    }

    @Test func rowsOfOtherProgramsAreFound() async throws {
        try await self.withDatabase { database in
            try await database.execute(DqliteQuery(unsafeSQL: "INSERT INTO sample VALUES (\(Self.literals))"))
            let found = try await database.findSample(
                ids: [UUID(), Self.id], upper: Self.id, grdb: Self.time(1), go: Self.time(2), iso: Self.time(3),
                script: Self.time(4), day: Self.day, seconds: [Self.time(5)], milliseconds: Self.time(7),
                real: Self.time(8) + 0.5, julian: Self.time(6))
            #expect(found == Self.id)
        }
    }

    @Test func singleValuesAreConverted() async throws {
        try await self.withDatabase { database in
            let other = UUID()
            #expect(try await database.newestSampleTime() == nil)
            try await database.addSamples([(id: Self.id, seconds: Self.day), (id: other, seconds: nil)])
            #expect(try await database.sampleTimes().collect() == [nil, Self.day])
            #expect(try await database.sampleTime(id: Self.id) == Self.day)
            #expect(try await database.sampleTime(id: other) == .some(nil))
            #expect(try await database.sampleTime(id: UUID()) == .none)
            #expect(try await database.newestSampleTime() == Self.day)
            #expect(try await database.nextDay(time: Self.day) == Self.time(24))
        }
    }

    @Test func rowsConformIfTheirPropertiesDo() async throws {
        try await self.withDatabase { database in
            try await database.addSamples([(id: Self.id, seconds: nil)])
            let note = try await database.addNote(sample: Self.id, details: Details(pages: [1, 2]), color: .red)
            #expect(Set([note]) == [AddNoteRow(sample: Self.id, details: Details(pages: [1, 2]), color: .red)])
            #expect(try await database.value("SELECT details FROM note", as: String.self) == #"{"pages":[1,2]}"#)
            let encoder = JSONEncoder()
            encoder.outputFormatting = .sortedKeys
            let colors = try encoder.encode(try await database.colors().collect())
            #expect(String(decoding: colors, as: UTF8.self) == #"[{"color":"red","rowid":1}]"#)

            let draft = try await database.addDraft(sample: Self.id, draft: Draft(text: "a"))
            #expect(try JSONDecoder().decode(AddDraftRow.self, from: encoder.encode(draft)).draft?.text == "a")
            #expect(!(draft as Any is any Hashable))
            let secret = try await database.addSecret(sample: Self.id, secret: Secret(rawValue: "b"))
            #expect(secret.secret?.rawValue == "b" && !(secret as Any is any Encodable))
        }
    }

    @Test func idHasOneTypeEverywhere() async throws {
        try await self.withDatabase { database in
            try await database.execute("INSERT INTO bookmark (id, url) VALUES (7, 'https://swift.org/')")
            let receipt: BookmarkID = try await database.addReceipt(bookmark: BookmarkID(rawValue: 7))
            let refund: BookmarkID = try await database.addRefund(receipt: receipt)
            #expect(refund.rawValue == 7)
        }
    }

    @Test func decimalsCompareAndSortAsNumbers() async throws {
        try await self.withDatabase { database in
            let (low, high) = (Decimal(999) / 100, Decimal(1999) / 100)
            for (spent, cents) in [(40, high), (30, low), (100, 1)] {
                try await database.addBudget(spent: spent, cents: cents)
            }
            #expect(try await database.budgetsWithin(limit: 50).collect() == [low, high])
            #expect(try await database.budgetsWithin(limit: Decimal(499) / 10).collect() == [low])
            #expect(try await database.value("SELECT sum(cents) FROM budget", as: Int.self) == 3098)
        }
    }

    @Test func ownConformanceIsUsed() throws {
        let (first, second) = (try #require(DqliteDay("2026-11-22")), try #require(DqliteDay("2026-11-23")))
        #expect(PaymentsRow(day: first, amount: 1) == PaymentsRow(day: second, amount: 1))
        #expect(try JSONEncoder().encode(PaymentsRow(day: first, amount: 1)).count > 2)
    }
}
