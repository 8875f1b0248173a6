import DqliteTesting
import Foundation
import TestTraits
import Testing

/// Runs the functions of `-- record:` and of `-- children:`.
@Suite(.exclusive, .timeLimit(.minutes(2)))
struct RecordTests {
    private func withDatabase(_ body: (DqliteClient) async throws -> Void) async throws {
        try await DqliteTestCluster.with(nodes: 1, migrations: Migrations.all) { _, database in try await body(database)
        }
    }

    private func code(_ body: () async throws -> Void) async -> DqliteError.Code? {
        await #expect(throws: DqliteError.self) { try await body() }?.code
    }

    @Test func exampleOfThePageRuns() async throws {
        try await self.withDatabase { database in
            let user = "ada"

            let flag = try await database.insertFlag(key: "dark-mode", owner: user)
            let changed = try await database.update(flag) { $0.isEnabled = true }
            let same = try await database.flag(key: "dark-mode")
            try await database.upsert(flag)
            try await database.delete(flag)

            #expect(flag == FlagRecord(id: 1, key: "dark-mode", owner: "ada", isEnabled: false, note: "new"))
            #expect(changed.isEnabled && same == changed)
            #expect(try await database.flag(id: flag.id) == nil)
            #expect(await self.code { try await database.delete(flag) } == .noRow)
            #expect(await self.code { try await database.update(flag) { $0.note = nil } } == .noRow)
        }
    }

    @Test func omittedArgumentGivesTheDefaultAndNilGivesNull() async throws {
        try await self.withDatabase { database in
            let (missing, present): (String?, String?) = (nil, "variable")
            try await database.insertFlag(key: "a", owner: "")
            try await database.insertFlag(key: "b", owner: "", note: nil)
            try await database.insertFlag(key: "c", owner: "", note: missing)
            try await database.insertFlag(key: "d", owner: "", note: present)
            try await database.insertFlag(id: 9, key: "e", owner: "", isEnabled: true, note: "literal")
            let rows: DqliteQuery = "SELECT group_concat(id || key || is_enabled || quote(note), ' ') FROM flag"
            #expect(try await database.value(rows) == "1a0'new' 2b0NULL 3c0NULL 4d0'variable' 9e1'literal'")
            #expect(try await database.insertTicket() == TicketRecord(id: 1))
            try await database.upsert(TicketRecord(id: 1))
            #expect(try await database.insertLabel(flag: 9, name: "beta").size == 4)
        }
    }

    @Test func updateKeepsWhatOthersHaveWritten() async throws {
        try await self.withDatabase { database in
            let old = try await database.insertFlag(key: "a", owner: "caf\u{e9}")
            try await database.execute("UPDATE flag SET note = 'theirs'")
            let new = try await database.update(old) { flag in
                flag.isEnabled = flag.note == "theirs"
                flag.owner = "cafe\u{301}"
                flag.id = 7
            }
            #expect(new.note == "theirs" && new.isEnabled && new.id == 7)
            #expect(try await database.value("SELECT hex(owner) FROM flag WHERE id = 7") == "63616665CC81")
            await #expect(throws: CancellationError.self) {
                try await database.update(new) { flag in
                    flag.note = "lost"
                    throw CancellationError()
                }
            }
            #expect(try await database.flag(id: 7) == new)
        }
    }

    @Test func recordHasTheChangesOfTriggers() async throws {
        try await self.withDatabase { database in
            try await database.execute("INSERT INTO ticket VALUES (50)")
            let record = try await database.insertCase(email: "Ada@Example.org", table: "a")
            #expect(record.email == "ada@example.org" && record.code?.count == 8 && record.due != nil)
            #expect(try await database.case(email: "ADA@example.org") == record)
            // The trigger counts each UPDATE that names the column.
            #expect(try await database.update(record) { $0.values = .integer(1) }.edits == 0)
            #expect(try await database.update(record) { $0.table = "b" }.edits == 1)
            // Writing the date again would change its form.
            #expect(try await database.value(#"SELECT length(due) FROM "case""#, as: Int.self) == 19)
        }
    }

    @Test func onlyThePrimaryKeyOverwrites() async throws {
        try await self.withDatabase { database in
            let first = try await database.insertCase(email: "a", table: "a")
            var second = try await database.insertCase(email: "b", table: "b")
            second.values = .text("saved")
            try await database.upsert(second)
            second.table = first.table
            #expect(await self.code { try await database.upsert(second) } == .sqlite)
            #expect(await self.code { try await database.update(second) { $0.table = "a" } } == .sqlite)
            #expect(await self.code { try await database.insertCase(email: "c", table: "a") } == .sqlite)
            second.code = nil
            #expect(await self.code { try await database.upsert(second) } == .invalidQuery)
            let rows: DqliteQuery = #"SELECT "table" || quote("values") FROM "case" ORDER BY 1"#
            #expect(try await database.values(rows, as: String.self).collect() == ["aNULL", "b'saved'"])
        }
    }

    @Test func operationsRunInBatchesAndTransactions() async throws {
        try await self.withDatabase { database in
            var batch = DqliteBatch()
            let (flag, record) = (batch.insertFlag(key: "a", owner: ""), batch.insertCase(email: "A", table: "a"))
            batch.upsert(LabelRecord(flag: 1, name: "x", size: 0))
            let label = batch.label(flag: 1, name: "x")
            let results = try await database.execute(batch)
            #expect(try results[flag].id == 1 && results[record].email == "a" && results[label]?.size == 1)
            batch = DqliteBatch()
            batch.delete(try #require(try results[label]))
            batch.delete(TicketRecord(id: 99))
            #expect(await self.code { try await database.execute(batch) } == .unexpectedChanges)
            let renamed = try await database.write { transaction in
                #expect(try await transaction.insertCase(email: "B", table: "b").email == "b")
                return try await transaction.update(LabelRecord(flag: 1, name: "x", size: 0)) { $0.name = "long" }
            }
            #expect(renamed == LabelRecord(flag: 1, name: "long", size: 4))
        }
    }

    private static let rules = [
        RuleRecord(id: 1, flag: 1, weight: 1_800_000_000.123456, salt: [0, 255]),
        RuleRecord(id: 2, flag: 2, weight: 2, salt: nil), RuleRecord(id: 3, flag: 1, weight: 0.1 + 0.2, salt: []),
    ]

    private func withRules(_ body: (DqliteClient, [FlagRecord]) async throws -> Void) async throws {
        try await self.withDatabase { database in
            var flags: [FlagRecord] = []
            for key in ["b", "c", "a"] { flags.append(try await database.insertFlag(key: key, owner: key)) }
            let rules = Self.rules

            try await database.addRules(rules)

            try await database.execute("INSERT INTO label VALUES (1, 'x'), (1, 'y'), (1, 'z'), (3, 'x')")
            try await body(database, flags)
        }
    }

    @Test func structGivesItsPropertiesToAStatement() async throws {
        try await self.withRules { database, flags in
            let flag = flags[1]

            let count = try await database.handOver(flag: flag, newOwner: "grace")

            #expect(count == 1)
            #expect(try await database.flag(id: 2)?.owner == "grace")
            #expect(try await database.handOver(flag: flag, newOwner: "alan") == 0)
        }
    }

    @Test func parentsHaveAllTheirChildrenInOrder() async throws {
        try await self.withRules { database, flags in
            let page = try await database.flagsWithRules(after: "", limit: 2)

            #expect(page.map(\.flag) == [flags[2], flags[0]])
            #expect(page.map(\.rules) == [[], [Self.rules[2], Self.rules[0]]])
            var batch = DqliteBatch()
            let statement = batch.flagsWithRules(after: "", limit: 2)
            #expect(try await database.execute(batch)[statement] == page)
        }
    }

    /// The order of the rules separates the rows of the first flag.
    @Test func twoKindsOfChildrenDoNotMultiply() async throws {
        try await self.withRules { database, _ in
            let flags = try await database.wholeFlags()
            #expect(flags.map(\.title) == ["B", "C", "A"])
            #expect(flags.map { $0.rules.map(\.id) } == [[1, 3], [2], []])
            #expect(flags.map { $0.labels.map(\.name) } == [["z", "y", "x"], [], ["x"]])
        }
    }

    @Test func anotherTableOfTheJoinRepeatsNoChild() async throws {
        try await self.withRules { database, _ in
            let flags = try await database.labelledFlags()
            #expect(flags.map { $0.rules.map(\.id) } == [[1, 3], []])
        }
    }

    @Test func columnsKeepTheirTypesAfterARealColumn() async throws {
        try await self.withDatabase { database in
            let (day, volume) = (Date(timeIntervalSince1970: 86_400), 1 << 53 + 1)
            let quote = try await database.insertQuote(price: 2, day: day, volume: volume)
            let changed = try await database.update(quote) { $0.volume += 2 }
            #expect(quote == QuoteRecord(price: 2, day: day, volume: volume))
            #expect(changed == QuoteRecord(price: 2, day: day, volume: volume + 2))
        }
    }

    @Test func updateRefusesToSetTheKeyToNull() async throws {
        try await self.withDatabase { database in
            let record = try await database.insertCase(email: "a", table: "a")
            await #expect(throws: DqliteError.self) { try await database.update(record) { $0.code = nil } }
            #expect(try await database.update(record) { _ in } == record)
        }
    }

    @Test func resultMustHaveOneValueForEachParent() async throws {
        try await self.withRules { database, _ in
            #expect(try await database.flagWithWeight(owner: "c")?.rule == [Self.rules[1]])
            #expect(try await database.flagWithWeight(owner: "nobody") == nil)
            #expect(await self.code { _ = try await database.flagWithWeight(owner: "b") } == .decoding)
            try await database.execute("UPDATE flag SET owner = 'c' WHERE key = 'a'")
            #expect(await self.code { _ = try await database.flagWithWeight(owner: "c") } == .severalRows)
        }
    }

    @MainActor @Test func closureCanUseTheStateOfItsActor() async throws {
        final class Names { var next = "actor" }
        let cluster = { @Sendable (body: @MainActor (DqliteClient) async throws -> Void) in
            try await self.withDatabase { try await body($0) }
        }
        try await cluster { database in
            let (names, flag) = (Names(), try await database.insertFlag(key: "a", owner: ""))
            #expect(try await database.update(flag) { $0.owner = exchange(&names.next, with: "used") }.owner == "actor")
            #expect(names.next == "used")
        }
    }
}
