import DqliteClient
import Logging
import TestSupport

/// A client that writes until it loses the connection to its node.
actor Worker {
    let number: Int64
    let database: String
    private let encoding: DqliteConnectionConfiguration.Encoding
    private var random: SeededRandom
    private var nextNumber: Int64
    private(set) var model = Model()

    init(number: Int, database: String, seed: UInt64) {
        self.number = Int64(number)
        self.database = database
        self.encoding = number.isMultiple(of: 2) ? .protobuf : .dqlite
        self.random = SeededRandom(seed: seed &+ UInt64(number) &* 7919)
        self.nextNumber = Int64(number) * 1_000_000_000 + 1
    }

    static let schema = """
        CREATE TABLE IF NOT EXISTS part (
            number INTEGER, part INTEGER, body BLOB, PRIMARY KEY (number, part)) WITHOUT ROWID;
        CREATE TABLE IF NOT EXISTS row (id INTEGER PRIMARY KEY, number INTEGER, body BLOB);
        CREATE TABLE IF NOT EXISTS bank (account INTEGER PRIMARY KEY, balance INTEGER);
        INSERT OR IGNORE INTO bank SELECT value, 100 FROM json_each('[0,1,2,3,4,5,6,7]')
        """

    func run(port: Int) async {
        do {
            let connection = try await DqliteConnection.connect(
                to: .hostname("127.0.0.1", port: port), database: self.database,
                configuration: .init(encoding: self.encoding), logger: Logger(label: "crash-test"))
            while await self.step(connection) {}
            await connection.close()
        } catch {}
    }

    /// Adds a committed transaction to the model without running it, so that the next check must fail.
    ///
    /// - Returns: The problem that the check must report.
    func plantLostWrite() -> String {
        let number = self.makeNumber()
        self.model.add(number, .init(outcome: .committed, rows: 1))
        return Model.mismatch(number, self.model.transactions[number]!, isDeleted: false, found: 0)
    }

    func check(rows: [Int64: Int], tables: Set<Int64>) -> [String] { self.model.check(rows: rows, tables: tables) }

    private func makeNumber() -> Int64 {
        defer { self.nextNumber += 1 }
        return self.nextNumber
    }

    /// Runs a random transaction.
    ///
    /// - Returns: `false` if the connection was lost.
    private func step(_ connection: DqliteConnection) async -> Bool {
        let number = self.makeNumber()
        var transaction = Model.Transaction(outcome: .unknown, rows: 1 + self.random.below(4))
        var statements: [String] = []
        var rollsBack = false
        switch self.random.below(14) {
        case 0..<5: statements = []
        case 5:
            // Write more than SQLite's page cache holds.
            transaction.rows = 30
        case 6:
            // Delete the rows of the largest transaction to limit the size of the database.
            if let victim = self.model.transactions
                .filter({ $0.value.outcome == .committed && self.model.deletedBy[$0.key] == nil })
                .max(by: { ($0.value.rows, $1.key) < ($1.value.rows, $0.key) })?
                .key
            {
                transaction.deletes = victim
                statements = ["DELETE FROM part WHERE number = \(victim)"]
            }
        case 7:
            transaction.createsTable = true
            statements = [
                "CREATE TABLE table_\(number) (a, b)", "CREATE INDEX index_\(number) ON table_\(number) (b)",
                "INSERT INTO table_\(number) VALUES (1, randomblob(5000))",
                "ALTER TABLE table_\(number) ADD COLUMN c DEFAULT 7",
            ]
        case 8:
            let (from, to) = (self.random.below(8), self.random.below(8))
            statements = [
                "UPDATE bank SET balance = balance - 1 WHERE account = \(from)",
                "UPDATE bank SET balance = balance + 1 WHERE account = \(to)",
            ]
        case 9:
            statements = [
                "SAVEPOINT s", "INSERT INTO part VALUES (\(number), 1000, randomblob(20000))",
                "DELETE FROM row", "ROLLBACK TO s", "RELEASE s",
            ]
        case 10: rollsBack = true
        case 11: return await self.runMaintenance(connection)
        default:
            statements = [
                "INSERT INTO row (number, body) SELECT \(number), randomblob(300) FROM json_each('[1,2,3,4,5,6,7,8]')",
                "UPDATE row SET body = randomblob(900) WHERE id % 7 = \(self.random.below(7))",
                "DELETE FROM row WHERE id % 11 = \(self.random.below(11))",
            ]
        }
        for part in 0..<transaction.rows {
            let size = transaction.rows == 30 ? 100_000 : [10, 500, 9000, 60_000][self.random.below(4)]
            statements.append("INSERT INTO part VALUES (\(number), \(part), randomblob(\(size)))")
        }
        let isOneRequest = !rollsBack && self.random.below(2) == 0
        let (outcome, isConnected) = await self.transact(
            connection, statements, rollsBack: rollsBack, isOneRequest: isOneRequest)
        transaction.outcome = outcome
        self.model.add(number, transaction)
        return isConnected
    }

    private struct RollsBack: Error {}

    private func transact(
        _ connection: DqliteConnection, _ statements: [String], rollsBack: Bool, isOneRequest: Bool
    ) async -> (Model.Outcome, isConnected: Bool) {
        do {
            if isOneRequest {
                let sql = "BEGIN; " + statements.joined(separator: "; ") + "; COMMIT"
                _ = try await connection.execute(DqliteQuery(unsafeSQL: sql))
            } else {
                try await connection.withTransaction { transaction in
                    for sql in statements { _ = try await transaction.execute(DqliteQuery(unsafeSQL: sql)) }
                    if rollsBack { throw RollsBack() }
                }
            }
            return (.committed, true)
        } catch let error as DqliteError {
            return Self.outcome(error.outcome, isConnected: error.server != nil)
        } catch is RollsBack {
            return (.notCommitted, true)
        } catch {
            return (rollsBack ? .notCommitted : .unknown, false)
        }
    }

    private static func outcome(_ outcome: DqliteError.Outcome, isConnected: Bool) -> (Model.Outcome, isConnected: Bool)
    {
        switch outcome {
        case .committed: (.committed, isConnected)
        case .notCommitted: (.notCommitted, isConnected)
        default: (.unknown, isConnected)
        }
    }

    /// Runs a random statement that does not affect what the model expects.
    private func runMaintenance(_ connection: DqliteConnection) async -> Bool {
        let sql =
            ["VACUUM", "DELETE FROM row WHERE id < (SELECT max(id) - 200 FROM row)", "REINDEX", "ANALYZE"][
                self.random.below(4)]
        do {
            _ = try await connection.execute(DqliteQuery(unsafeSQL: sql), options: .init(timeout: .seconds(60)))
            return true
        } catch {
            return error.server != nil
        }
    }
}
