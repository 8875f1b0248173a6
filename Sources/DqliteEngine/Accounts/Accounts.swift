internal import CDqliteSQLite
package import DqliteProtocol

/// The costs of the statements of clients since the engine opened. Each cost is in both books.
final class Accounts: Sendable {
    let statements: AccountBook
    let databases: AccountBook
    /// The time at which the engine opened, in nanoseconds.
    fileprivate let start: Int64

    init(now: Int64) {
        self.start = now
        // The accounts of an earlier engine have lower numbers, because opening one takes more than a nanosecond.
        self.statements = AccountBook(lastNumber: UInt64(clamping: now))
        self.databases = AccountBook(lastNumber: UInt64(clamping: now))
    }
}

extension Engine {
    package func costs(_ request: ListCostsRequest) -> ListCostsResponse {
        let (accounts, now) = (self.parts.accounts, self.clock.nanoseconds)
        let recent = Int64(min(request.recentMilliseconds, 3_600_000)) * 1_000_000
        let book = request.databases ? accounts.databases : accounts.statements
        var response = book.report(longestSince: recent == 0 ? nil : now - recent)
        response.ageMilliseconds = UInt64(clamping: (now - accounts.start) / 1_000_000)
        response.number = UInt64(clamping: accounts.start)
        return response
    }
}

/// The accounts that a compiled statement keeps, so that an ``ImmediateRead`` needs no lookup and no lock of a book.
final class ImmediateAccounts {
    let statement: Account
    let database: Account
    /// A hash of the SQL with its literals.
    let sqlHash: UInt64

    fileprivate init(statement: Account, database: Account, sqlHash: UInt64) {
        self.statement = statement
        self.database = database
        self.sqlHash = sqlHash
    }
}

extension Database {
    /// Adds costs to the accounts of a statement and of this database.
    func charge(_ costs: StatementCosts, to statement: AccountLabel, at time: Int64) {
        self.parts.accounts.statements.add(costs, to: statement, in: self.label, at: time)
        self.parts.accounts.databases.add(costs, to: self.label, in: self.label, at: time)
    }

    /// Does the same for an ``ImmediateRead``, and tells its session.
    func charge(_ costs: StatementCosts, forImmediateRead statement: Statement, at time: Int64, noting read: LastRead) {
        let known = statement.immediateAccounts
        let hasStatement = known?.statement.add(costs, in: self.label, at: time) == true
        let hasDatabase = known?.database.add(costs, in: self.label, at: time) == true
        if let known, hasStatement, hasDatabase { return read.note(statement, hash: known.sqlHash, end: time) }
        let (books, nothing) = (self.parts.accounts, StatementCosts())
        let found = ImmediateAccounts(
            statement: books.statements.add(
                hasStatement ? nothing : costs, to: statement.label, in: self.label, at: time),
            database: books.databases.add(hasDatabase ? nothing : costs, to: self.label, in: self.label, at: time),
            sqlHash: known?.sqlHash ?? AccountLabel.hash(statement.sql.utf8))
        statement.immediateAccounts = found
        read.note(statement, hash: found.sqlHash, end: time)
    }
}

extension Statement {
    /// Returns the number of rows that SQLite has stepped through without an index since the last call. It scans a
    /// table also to build an automatic index.
    func takeScannedRows() -> UInt64 {
        UInt64(UInt32(bitPattern: sqlite3_stmt_status(self.handle, SQLITE_STMTSTATUS_FULLSCAN_STEP, 1)))
            + UInt64(UInt32(bitPattern: sqlite3_stmt_status(self.handle, SQLITE_STMTSTATUS_AUTOINDEX, 1)))
    }
}

extension Connection {
    /// Returns the number of pages that SQLite has written since the last call.
    func takeWrittenPages() -> UInt64 {
        var (pages, highest): (Int32, Int32) = (0, 0)
        sqlite3_db_status(self.handle, SQLITE_DBSTATUS_CACHE_WRITE, &pages, &highest, 1)
        return UInt64(UInt32(bitPattern: pages))
    }
}
