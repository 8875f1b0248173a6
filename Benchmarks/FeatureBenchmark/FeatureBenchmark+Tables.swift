import Dqlite

extension FeatureBenchmark {
    /// One operation, by `-- record:` and by handwritten queries.
    private struct Operation<Record, Result> {
        typealias Call = (any DqliteQueryable, Record) async throws -> Result

        var ours: Call
        var theirs: Call
    }

    private struct Rollback<Record: Sendable>: Error { var rows: [Record] }

    private static let parentCount = 100

    /// Compares `-- record:` with handwritten queries, and `-- children:` with a join and with `DqliteChildren`.
    func tables() async throws {
        let sheet = ["n * 1#", "n / 4.0 + #", "'text # of ' || n"].flatMap { value in
            (0..<10).map { value.replacing("#", with: "\($0)") }
        }
        // The first column after the key names the parent.
        let plain = try await self.fill(
            ("invoice", Self.parentCount, "n, 'Invoice ' || n"),
            ("line", Self.parentCount * 10, "n, (n + 9) / 10, 'Item ' || n, n % 997"),
            ("sheet", Self.parentCount * 10, "n, (n + 9) / 10, " + sheet.dropFirst().joined(separator: ", ")),
            ("tag", Self.parentCount * 3, "n, (n + 2) / 3, 'Tag ' || n"),
            ("note", Self.parentCount * 10, "n, 'Note ' || n, n"))
        try await self.smallRecords()
        try await self.wideRecords()
        try await self.smallChildren(plain)
        try await self.wideChildren(plain)
    }

    // MARK: Records

    private func smallRecords() async throws {
        try await self.compareRecords(
            "Small", table: "note", id: \NoteRecord.id,
            insert: Operation(
                ours: { try await $0.insertNote(id: $1.id, title: $1.title, views: $1.views) },
                theirs: { try await $0.addNote(note: $1) }),
            find: Operation(ours: { try await $0.note(id: $1.id) }, theirs: { try await $0.findNote(id: $1.id) }),
            update: Operation(
                ours: { database, note in try await database.update(note) { $0.views.negate() } },
                theirs: { database, note in
                    try await database.write { transaction in
                        guard let old = try await transaction.findNote(id: note.id) else { return nil }
                        return try await transaction.setViews(views: -old.views, id: old.id)
                    }
                }),
            upsert: Operation(ours: { try await $0.upsert($1) }, theirs: { try await $0.saveNote(note: $1) }),
            delete: Operation(ours: { try await $0.delete($1) }, theirs: { try await $0.removeNote(id: $1.id) }))
    }

    private func wideRecords() async throws {
        try await self.compareRecords(
            "Wide", table: "sheet", id: \SheetRecord.id,
            insert: Operation(
                ours: {
                    try await $0.insertSheet(
                        id: $1.id, i0: $1.i0, i1: $1.i1, i2: $1.i2, i3: $1.i3, i4: $1.i4, i5: $1.i5, i6: $1.i6,
                        i7: $1.i7, i8: $1.i8, i9: $1.i9, r0: $1.r0, r1: $1.r1, r2: $1.r2, r3: $1.r3, r4: $1.r4,
                        r5: $1.r5, r6: $1.r6, r7: $1.r7, r8: $1.r8, r9: $1.r9, t0: $1.t0, t1: $1.t1, t2: $1.t2,
                        t3: $1.t3, t4: $1.t4, t5: $1.t5, t6: $1.t6, t7: $1.t7, t8: $1.t8, t9: $1.t9)
                },
                theirs: { try await $0.addSheet(sheet: $1) }),
            find: Operation(ours: { try await $0.sheet(id: $1.id) }, theirs: { try await $0.findSheet(id: $1.id) }),
            update: Operation(
                ours: { database, sheet in try await database.update(sheet) { $0.i1.negate() } },
                theirs: { database, sheet in
                    try await database.write { transaction in
                        guard let old = try await transaction.findSheet(id: sheet.id) else { return nil }
                        return try await transaction.setI1(i1: -old.i1, id: old.id)
                    }
                }),
            upsert: Operation(ours: { try await $0.upsert($1) }, theirs: { try await $0.saveSheet(sheet: $1) }),
            delete: Operation(ours: { try await $0.delete($1) }, theirs: { try await $0.removeSheet(id: $1.id) }))
    }

    /// Runs the writes in one transaction that rolls back, so that each round has the same rows, and no commit hides
    /// a difference. Only `update` also runs with its own commits, because it starts the transaction itself.
    private func compareRecords<Record: DqliteRecord & Equatable>(
        _ size: String, table: String, id: WritableKeyPath<Record, Int>, insert: Operation<Record, Record>,
        find: Operation<Record, Record?>, update: Operation<Record, Record?>, upsert: Operation<Record, Void>,
        delete: Operation<Record, Void>
    ) async throws {
        let all = DqliteQuery(unsafeSQL: "SELECT * FROM \(table)")
        let stored = Array(try await self.database.records(all, as: Record.self).collect().prefix(Self.size(1000)))
        let new = stored.map { record in
            var record = record
            record[keyPath: id] += 1_000_000
            return record
        }
        func run<Result>(
            _ call: Operation<Record, Result>.Call, _ records: [Record], on queryable: any DqliteQueryable
        ) async throws -> [Result] {
            var results: [Result] = []
            for record in records { results.append(try await call(queryable, record)) }
            return results
        }
        func compareAlone(_ name: String, _ operation: Operation<Record, Record?>, _ records: [Record]) async throws {
            try await self.compare(
                "\(size) \(name) : by hand", ours: { try await run(operation.ours, records, on: self.database) },
                theirs: { try await run(operation.theirs, records, on: self.database) }, areSame: { $0 == $1 })
        }
        func compareInWrite<Result>(
            _ name: String, _ operation: Operation<Record, Result>, _ records: [Record]
        ) async throws {
            // The two sides must leave the same table. Only the warm-up reads it.
            var isWarmUp = true
            func side(_ call: Operation<Record, Result>.Call) async throws -> [Record] {
                do {
                    return try await self.database.write { transaction -> [Record] in
                        _ = try await run(call, records, on: transaction)
                        throw Rollback(
                            rows: isWarmUp ? try await transaction.records(all, as: Record.self).collect() : [])
                    }
                } catch let rollback as Rollback<Record> {
                    return rollback.rows
                }
            }
            try await self.compare(
                "\(size) \(name) : by hand", ours: { try await side(operation.ours) },
                theirs: { try await side(operation.theirs) },
                areSame: {
                    isWarmUp = false
                    return $0 == $1
                })
        }
        try await compareInWrite("insert", insert, new)
        try await compareAlone("find", find, stored + stored + stored + stored)
        try await compareInWrite("update", update, stored)
        // The second update of a row restores it.
        let few = Array(stored.prefix(Self.size(60)))
        try await compareAlone("update and commit", update, few + few)
        try await compareInWrite("upsert", upsert, stored + new)
        try await compareInWrite("delete", delete, stored)
    }

    // MARK: Children

    private func smallChildren(_ plain: PlainConnection) async throws {
        func line(_ row: PlainConnection.Statement) -> LineRecord {
            LineRecord(id: row.integer(2), invoice: row.integer(3), item: row.text(4), price: row.integer(5))
        }
        let one = Join(table: "line", parent: "invoice", hasTags: false, child: line)
        let two = Join(table: "line", parent: "invoice", hasTags: true, child: line)
        try await self.compareChildren(
            "Small, one kind", join: one.prepared(on: plain),
            ours: { try await self.database.invoicesWithLines().map { Family($0.invoice, $0.lines) } },
            json: {
                try await self.database.invoices().collect().map {
                    Family(InvoiceRecord(id: $0.id, name: $0.name), $0.lines.wrappedValue)
                }
            })
        try await self.compareChildren(
            "Small, two kinds", join: two.prepared(on: plain),
            ours: { try await self.database.invoicesWithLinesAndTags().map { Family($0.invoice, $0.lines, $0.tags) } },
            json: {
                try await self.database.linesAndTagsAsJSON().collect().map {
                    Family(InvoiceRecord(id: $0.id, name: $0.name), $0.lines.wrappedValue, $0.tags.wrappedValue)
                }
            })
    }

    private func wideChildren(_ plain: PlainConnection) async throws {
        func sheet(_ row: PlainConnection.Statement) -> SheetRecord {
            SheetRecord(
                id: row.integer(2), i0: row.integer(3), i1: row.integer(4), i2: row.integer(5), i3: row.integer(6),
                i4: row.integer(7), i5: row.integer(8), i6: row.integer(9), i7: row.integer(10), i8: row.integer(11),
                i9: row.integer(12), r0: row.real(13), r1: row.real(14), r2: row.real(15), r3: row.real(16),
                r4: row.real(17), r5: row.real(18), r6: row.real(19), r7: row.real(20), r8: row.real(21),
                r9: row.real(22), t0: row.text(23), t1: row.text(24), t2: row.text(25), t3: row.text(26),
                t4: row.text(27), t5: row.text(28), t6: row.text(29), t7: row.text(30), t8: row.text(31),
                t9: row.text(32))
        }
        let one = Join(table: "sheet", parent: "i0", hasTags: false, child: sheet)
        let two = Join(table: "sheet", parent: "i0", hasTags: true, child: sheet)
        try await self.compareChildren(
            "Wide, one kind", join: one.prepared(on: plain),
            ours: { try await self.database.invoicesWithSheets().map { Family($0.invoice, $0.sheets) } },
            json: {
                try await self.database.sheetsAsJSON().collect().map {
                    Family(InvoiceRecord(id: $0.id, name: $0.name), $0.sheets.wrappedValue)
                }
            })
        try await self.compareChildren(
            "Wide, two kinds", join: two.prepared(on: plain),
            ours: {
                try await self.database.invoicesWithSheetsAndTags().map { Family($0.invoice, $0.sheets, $0.tags) }
            },
            json: {
                try await self.database.sheetsAndTagsAsJSON().collect().map {
                    Family(InvoiceRecord(id: $0.id, name: $0.name), $0.sheets.wrappedValue, $0.tags.wrappedValue)
                }
            })
    }

    private func compareChildren<Child>(
        _ title: String, join: () throws -> [Family<Child>], ours: () async throws -> [Family<Child>],
        json: () async throws -> [Family<Child>]
    ) async throws {
        func repeated(_ query: () async throws -> [Family<Child>]) async throws -> [Family<Child>] {
            for _ in 1..<(Self.isQuick ? 1 : 5) { _ = try await query() }
            return try await query()
        }
        try await self.compare(
            title + " : plain join", ours: { try await repeated(ours) }, theirs: { try await repeated(join) },
            areSame: { $0 == $1 })
        try await self.compare(
            title + " : DqliteChildren", ours: { try await repeated(ours) }, theirs: { try await repeated(json) },
            areSame: { $0 == $1 })
    }
}

/// A parent with its children, in one form for all sides.
private struct Family<Child: Equatable>: Equatable {
    var invoice: InvoiceRecord
    var children: [Child]
    var tags: [TagRecord]

    init(_ invoice: InvoiceRecord, _ children: [Child], _ tags: [TagRecord] = []) {
        self.invoice = invoice
        self.children = children
        self.tags = tags
    }
}

/// The join of `-- children:` in plain SQLite. It reads each parent and each child once, as handwritten code would.
private struct Join<Child: Equatable> {
    var table: String
    /// The column of `table` that refers to the invoice.
    var parent: String
    var hasTags: Bool
    var child: (PlainConnection.Statement) -> Child

    func prepared(on plain: PlainConnection) throws -> () throws -> [Family<Child>] {
        let row = try plain.prepare(
            """
            SELECT * FROM invoice LEFT JOIN \(self.table) ON \(self.table).\(self.parent) = invoice.id
            \(self.hasTags ? "LEFT JOIN tag ON tag.invoice = invoice.id" : "") ORDER BY invoice.id
            """)
        let tag = row.columnCount - 3
        return {
            var families: [Family<Child>] = []
            var previousChild = 0
            try row.run {
                let id = row.integer(0)
                if families.last?.invoice.id != id {
                    families.append(Family(InvoiceRecord(id: id, name: row.text(1)), []))
                }
                let last = families.count - 1
                let childID = row.integer(2)
                if childID != previousChild { families[last].children.append(self.child(row)) }
                previousChild = childID
                // The rows of the first child have all tags.
                if self.hasTags, families[last].children.count == 1 {
                    families[last].tags.append(
                        TagRecord(id: row.integer(tag), invoice: row.integer(tag + 1), name: row.text(tag + 2)))
                }
            }
            return families
        }
    }
}
