import Foundation
import TestSupport

/// Numbered transactions whose effect depends only on their numbers, so that plain SQLite knows every prefix of them.
package struct Ledger: Sendable {
    package struct Mismatch: Error, CustomStringConvertible { package var description: String }

    private static let query = """
        SELECT group_concat(number) FROM (SELECT number FROM step ORDER BY number);
        SELECT id || ' ' || value FROM item ORDER BY id
        """

    private let path: String
    /// The hash of the rows in plain SQLite after each transaction.
    private var states: [Int] = []

    /// - Parameter path: A file for plain SQLite, which is replaced.
    package init(path: String) throws {
        self.path = path
        try Data().write(to: URL(filePath: path))
    }

    /// Returns the statements of a transaction, from 1 on. If it is repeated, it violates a UNIQUE constraint.
    package static func statements(of number: Int) -> [String] {
        var random = SeededRandom(seed: UInt64(number))
        let (first, count) = (random.below(400), 1 + random.below(random.once(in: 10) ? 150 : 8))
        let value = "printf('%.*c', \(random.below(3000)), char(65 + (id + \(number)) % 26)) || \(number)"
        let change =
            switch random.below(6) {
            case 0: "DELETE FROM item WHERE id BETWEEN \(first) AND \(first + count * 2)"
            case 1: "UPDATE item SET value = \(value) WHERE id % 40 = \(first % 40)"
            default:
                """
                WITH RECURSIVE ids (id) AS (SELECT \(first) UNION ALL SELECT id + 1 FROM ids LIMIT \(count))
                REPLACE INTO item SELECT id, \(value) FROM ids
                """
            }
        return [
            "CREATE TABLE IF NOT EXISTS step (number INTEGER PRIMARY KEY)",
            "CREATE TABLE IF NOT EXISTS item (id INTEGER PRIMARY KEY, value)",
            "CREATE INDEX IF NOT EXISTS size ON item (length(value))", "INSERT INTO step VALUES (\(number))", change,
        ]
    }

    /// Returns the SQL of a whole transaction.
    package static func transaction(_ number: Int) -> String {
        (["BEGIN IMMEDIATE"] + self.statements(of: number) + ["COMMIT"]).joined(separator: "; ")
    }

    /// Returns the number of the last transaction in a file. Throws unless it has exactly the rows that plain SQLite
    /// has after the same transactions.
    package mutating func check(_ file: String) throws -> Int {
        let last = try runSQLite("SELECT max(number) FROM step", in: file).first.flatMap { Int($0) } ?? 0
        while self.states.count < last {
            let sql = "PRAGMA synchronous = OFF; \(Self.transaction(self.states.count + 1)); \(Self.query)"
            self.states.append(try runSQLite(sql, in: self.path).hashValue)
        }
        guard last > 0, try runSQLite(Self.query, in: file).hashValue == self.states[last - 1] else {
            throw Mismatch(description: "\(file) differs from plain SQLite after \(last) transactions")
        }
        return last
    }
}
