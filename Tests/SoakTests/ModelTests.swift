import Foundation
import NodeProcess
import SoakChecks
import TestSupport
import TestTraits
import Testing

/// Compares the model with plain SQLite.
@Suite(.exclusive) final class ModelTests {
    private let model = Model(seed: 1)
    private let path = NSTemporaryDirectory() + "/soak-model-\(UUID().uuidString).db"

    init() throws {
        try Data().write(to: URL(filePath: self.path))
        try self.run(self.model.creation)
    }

    deinit { try? FileManager.default.removeItem(atPath: self.path) }

    @discardableResult private func run(_ sql: String) throws -> [String] {
        try runSQLite("PRAGMA synchronous = OFF; " + sql, in: self.path)
    }

    private func sql(writer: Int, steps: ClosedRange<Int>) -> String {
        steps.map { step in
            let (payload, items, keys) = self.model.change(writer: writer, step: step)
            return "INSERT INTO change VALUES (\(writer), \(step), '\(payload)', '\(items)', '\(keys)');"
        }.joined()
    }

    private func checkAll(of writer: Int, at step: Int) throws {
        for probe in self.model.completeProbes where probe.writer == writer {
            try self.model.check(try self.run(probe.sql), of: probe, steps: step...step)
        }
    }

    @Test func modelPredictsRows() throws {
        let last = Model.eventLifetime + 20
        try self.run("BEGIN;\(self.sql(writer: 0, steps: 1...3))\(self.sql(writer: 1, steps: 1...last))COMMIT")
        for (writer, step) in [3, last, 0].enumerated() { try self.checkAll(of: writer, at: step) }
        #expect(try self.run("SELECT count(*) FROM event") == ["\(4 * (3 + Model.eventLifetime))"])
        var random = SeededRandom(seed: 1)
        for step in last - 50...last {
            let probe = self.model.probe(writer: 1, near: step, using: &random)
            #expect(try self.model.check(try self.run(probe.sql), of: probe, steps: 0...1000) == last)
        }
    }

    @Test func stepRunsOnlyOnceAndInOrder() throws {
        try self.run(self.sql(writer: 0, steps: 1...2))
        for step in [2, 4] {
            let error = #expect(throws: SQLiteFailure.self) { try self.run(self.sql(writer: 0, steps: step...step)) }
            #expect(error?.description == "NOT NULL constraint failed: progress.step")
        }
    }

    @Test func everyItemFillsMoreThanHalfOfAPage() throws {
        try self.run(self.sql(writer: 0, steps: 1...1))
        #expect(try self.run("PRAGMA page_size") == ["4096"])
        let large = try self.run("SELECT count(*) FROM item WHERE step = 1 AND length(payload) BETWEEN 2049 AND 4000")
        #expect(large == ["\(Model.pagesPerStep)"])
    }

    @Test func checkFindsWrongRows() throws {
        try self.run(self.sql(writer: 0, steps: 1...5))
        let probe = self.model.completeProbes[0]
        for damage in [
            "UPDATE item SET payload = substr(payload, 1, 3007) || 'x' WHERE id = 9", "DELETE FROM item WHERE id = 9",
            "DELETE FROM event WHERE id = 9", "INSERT INTO event VALUES (99, 'x')", "UPDATE progress SET step = 4",
            "DELETE FROM progress",
        ] {
            // Closing the connection rolls the damage back.
            let rows = try self.run("BEGIN; \(damage); \(probe.sql)")
            #expect(throws: Model.WrongRow.self, "\(damage)") { try self.model.check(rows, of: probe, steps: 0...9) }
        }
        let rows = try self.run(probe.sql)
        #expect(try self.model.check(rows, of: probe, steps: 0...9) == 5)
        #expect(throws: Model.WrongRow.self) { try self.model.check(rows, of: probe, steps: 6...9) }
    }
}
