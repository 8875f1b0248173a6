package import TestSupport

/// The rows of the main database of a soak test.
///
/// Each writer owns some rows, and changes them in numbered steps. Its rows depend only on the seed and on its last
/// step, so the model can check any snapshot without keeping a history. The number of rows is level.
package struct Model: Sendable {
    package static let writers = 4
    /// The number of items that a step updates: a random one in each group.
    ///
    /// An item fills more than half of a page. Writers share no items, and each waits for the commit of its last step.
    /// So every step adds at least this number of pages to the log, however the leader combines transactions.
    package static let pagesPerStep = 64
    private static let itemsPerGroup = 32
    private static let itemsPerWriter = Self.pagesPerStep * Self.itemsPerGroup
    private static let eventsPerStep = 4
    /// The number of steps after which a writer deletes its events.
    package static let eventLifetime = 200
    private static let eventsPerWriter = 1 << 40

    private let seed: UInt64

    package init(seed: UInt64) { self.seed = seed }

    // MARK: Writing

    /// The SQL that creates the database at step 0 of all writers.
    ///
    /// An insert into the view `change` runs a step. It violates NOT NULL unless the step is the writer's next one.
    package var creation: String {
        """
        BEGIN;
        CREATE TABLE progress (writer INTEGER PRIMARY KEY, step INTEGER NOT NULL);
        CREATE TABLE item (id INTEGER PRIMARY KEY, step INTEGER NOT NULL, payload TEXT NOT NULL);
        CREATE TABLE event (id INTEGER PRIMARY KEY, key TEXT NOT NULL UNIQUE);
        CREATE VIEW change (writer, step, payload, items, keys) AS SELECT 0, 0, 0, 0, 0;
        CREATE TRIGGER run_step INSTEAD OF INSERT ON change BEGIN
            UPDATE progress SET step = CASE step WHEN new.step - 1 THEN new.step END WHERE writer = new.writer;
            UPDATE item SET step = new.step, payload = new.payload WHERE id IN (SELECT value FROM json_each(new.items));
            INSERT INTO event
                SELECT new.writer * \(Self.eventsPerWriter) + new.step * \(Self.eventsPerStep) + key, value
                FROM json_each(new.keys);
            DELETE FROM event WHERE id >= new.writer * \(Self.eventsPerWriter) AND id < new.writer
                * \(Self.eventsPerWriter) + (new.step + 1 - \(Self.eventLifetime)) * \(Self.eventsPerStep);
        END;
        \((0..<Self.writers).map(self.firstRows).joined())
        COMMIT;
        """
    }

    private func firstRows(of writer: Int) -> String {
        let items = Self.items(of: writer)
        return """
            INSERT INTO progress VALUES (\(writer), 0);
            WITH n (id) AS
                (SELECT \(items.lowerBound) UNION ALL SELECT id + 1 FROM n WHERE id + 1 < \(items.upperBound))
            INSERT INTO item SELECT id, 0, '\(self.payload(writer, 0))' FROM n;
            """
    }

    /// Returns the columns of the view `change` for a step. The lists are JSON.
    package func change(writer: Int, step: Int) -> (payload: String, items: String, keys: String) {
        let items = (0..<Self.pagesPerStep).map { self.item(writer, step, group: $0) }
        return (self.payload(writer, step), "\(items)", "\(self.keys(writer, step))")
    }

    private static func items(of writer: Int) -> Range<Int> {
        writer * Self.itemsPerWriter..<(writer + 1) * Self.itemsPerWriter
    }

    /// Returns a random number that depends only on the seed and the arguments.
    private func number(_ writer: Int, _ step: Int, _ purpose: Int) -> UInt64 {
        var first = SeededRandom(seed: self.seed &+ UInt64(step) << 16 &+ UInt64(writer) << 8 &+ UInt64(purpose))
        var second = SeededRandom(seed: first.next() ^ self.seed)
        return second.next()
    }

    private func item(_ writer: Int, _ step: Int, group: Int) -> Int {
        let place = Int(self.number(writer, step, group) % UInt64(Self.itemsPerGroup))
        return Self.items(of: writer).lowerBound + group * Self.itemsPerGroup + place
    }

    /// Returns 3,008 bytes.
    private func payload(_ writer: Int, _ step: Int) -> String {
        String(repeating: String(self.number(writer, step, 255) | 1 << 63, radix: 16), count: 188)
    }

    private func keys(_ writer: Int, _ step: Int) -> [String] {
        (0..<Self.eventsPerStep).map { String(self.number(writer, step, 128 + $0), radix: 16) + "-\(writer)" }
    }

    // MARK: Checking

    /// A query for the last step of a writer and some of its rows.
    package struct Probe: Sendable {
        package let writer: Int
        /// One statement, which returns a column of text.
        package let sql: String
        fileprivate let items: [Int]
        /// The steps whose events the query looks for, or `nil` for all.
        fileprivate let eventSteps: [Int]?
    }

    /// A difference between a database and the model.
    package struct WrongRow: Error, CustomStringConvertible { package let description: String }

    /// Returns a probe for a few random items, and for events that exist, were deleted, or may exist soon.
    package func probe(writer: Int, near step: Int, using random: inout SeededRandom) -> Probe {
        let all = Self.items(of: writer)
        let recent = self.item(writer, step, group: random.below(Self.pagesPerStep))
        let items = Array(Set([recent] + (0..<2).map { _ in all.lowerBound + random.below(all.count) }))
        let steps = Array(Set([step + 1, max(1, step - random.below(2 * Self.eventLifetime))]))
        let keys = steps.flatMap { self.keys(writer, $0) }.map { "'\($0)'" }.joined(separator: ", ")
        let sql = Self.sql(
            writer, items: "id IN (\(items.map(String.init).joined(separator: ", ")))", events: "key IN (\(keys))")
        return Probe(writer: writer, sql: sql, items: items, eventSteps: steps)
    }

    /// Probes that together read every row of the writers. Each returns less than 1 MiB.
    package var completeProbes: [Probe] {
        (0..<Self.writers).flatMap { writer in
            let all = Self.items(of: writer)
            return stride(from: all.lowerBound, to: all.upperBound, by: 256).map { first in
                let sql = Self.sql(
                    writer, items: "id BETWEEN \(first) AND \(first + 255)",
                    events: "id / \(Self.eventsPerWriter) = \(writer)")
                return Probe(writer: writer, sql: sql, items: Array(first..<first + 256), eventSteps: nil)
            }
        }
    }

    private static func sql(_ writer: Int, items: String, events: String) -> String {
        """
        SELECT 'step ' || step FROM progress WHERE writer = \(writer)
        UNION ALL SELECT 'item ' || id || ' ' || step || ' ' || payload FROM item WHERE \(items)
        UNION ALL SELECT 'event ' || id || ' ' || key FROM event WHERE \(events)
        """
    }

    /// Compares the result of a probe with the model, and returns the writer's last step in it.
    ///
    /// - Parameter steps: The steps that the result may show.
    @discardableResult
    package func check(_ rows: [String], of probe: Probe, steps: ClosedRange<Int>) throws(WrongRow) -> Int {
        let step = rows.first { $0.hasPrefix("step ") }.flatMap { Int($0.dropFirst(5)) }
        guard let step, steps.contains(step) else {
            throw WrongRow(
                description: "writer \(probe.writer) is at step \(step.map(String.init) ?? "none"), not in \(steps)")
        }
        let expected = self.rows(of: probe, at: step)
        guard rows.sorted() != expected.sorted() else { return step }
        let unexpected = Set(rows).subtracting(expected).sorted().prefix(3).map { $0.prefix(60) }
        let missing = Set(expected).subtracting(rows).sorted().prefix(3).map { $0.prefix(60) }
        throw WrongRow(
            description: "at step \(step), writer \(probe.writer) has \(rows.count) rows, and should have "
                + "\(expected.count); unexpected: \(unexpected); missing: \(missing)")
    }

    private func rows(of probe: Probe, at step: Int) -> [String] {
        let writer = probe.writer
        let items = probe.items.map { id in
            let group = id % Self.itemsPerWriter / Self.itemsPerGroup
            let last = stride(from: step, to: 0, by: -1).first { self.item(writer, $0, group: group) == id } ?? 0
            return "item \(id) \(last) \(self.payload(writer, last))"
        }
        let living = max(1, step + 1 - Self.eventLifetime)..<step + 1
        let events = (probe.eventSteps?.filter(living.contains) ?? Array(living)).flatMap { step in
            self.keys(writer, step).enumerated().map { index, key in
                "event \(writer * Self.eventsPerWriter + step * Self.eventsPerStep + index) \(key)"
            }
        }
        return ["step \(step)"] + items + events
    }
}
