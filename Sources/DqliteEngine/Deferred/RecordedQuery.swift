internal import CDqliteSQLite
internal import CReplicaPager
internal import DqliteProtocol
internal import DqliteSQL

/// A query of a ``ReadRecord``, with its own copy of its parameters.
struct RecordedQuery {
    /// A value as SQLite has got it. Text need not be valid UTF-8.
    private enum Parameter {
        case null
        case integer(Int64)
        case real(Double)
        case text([UInt8])
        case blob([UInt8])

        func bind(to statement: Statement, at position: Int) -> Bool {
            switch self {
            case .null: true
            case .integer(let value): statement.bind(copyOf: .integer(value), at: position)
            case .real(let value): statement.bind(copyOf: .real(value), at: position)
            case .text(let bytes): bytes.withUnsafeBytes { statement.bind(copyOf: .text($0), at: position) }
            case .blob(let bytes): bytes.withUnsafeBytes { statement.bind(copyOf: .blob($0), at: position) }
            }
        }
    }

    private let sql: String
    private var parameters: [Parameter] = []
    /// The number of rows after which the query was stopped, or `nil` if it has reached its end.
    private let rowLimit: Int?
    /// The size of the SQL and the parameters, in bytes.
    private(set) var size: Int

    /// Returns `nil` if the statement is no query of the database alone, or needs more than `space` bytes.
    init?(_ statement: Statement, of script: Script, rowLimit: Int?, space: Int) {
        guard statement.readsOnlyDatabase, let sql = statement.exactSQL(ofAtMost: space) else { return nil }
        self.sql = sql
        self.rowLimit = rowLimit
        self.size = sql.utf8.count + statement.parameterCount * MemoryLayout<Parameter>.stride
        self.parameters.reserveCapacity(statement.parameterCount)
        var cursor = script.parameters
        for _ in 0..<statement.parameterCount {
            guard let value = try? cursor.next() else { return nil }
            switch value {
            case .null: self.parameters.append(.null)
            case .integer(let value), .unixTime(let value): self.parameters.append(.integer(value))
            case .boolean(let value): self.parameters.append(.integer(value ? 1 : 0))
            case .real(let value): self.parameters.append(.real(value))
            case .text(let bytes), .iso8601(let bytes), .blob(let bytes):
                self.size += bytes.count
                guard self.size <= space else { return nil }
                let copy = [UInt8](bytes)
                if case .blob = value {
                    self.parameters.append(.blob(copy))
                } else {
                    self.parameters.append(.text(copy))
                }
            }
        }
        guard self.size <= space else { return nil }
    }

    /// Runs the query again, as far as it has run for the client.
    ///
    /// - Parameter deadline: A time of ``Progress/now``.
    /// - Returns: `nil` if it fails, is too slow, or can have different results on the same snapshot.
    func digest(on connection: Connection, until deadline: Int64) -> [UInt8]? {
        let (authorizer, progress) = (connection.authorizer, connection.progress)
        authorizer.calledFunctions = []
        progress.deadline = deadline
        defer {
            authorizer.calledFunctions = nil
            authorizer.deniesChanges = false
            progress.deadline = nil
        }
        connection.isBrief = false
        progress.begin(isBrief: false)
        // A statement from a cache can have the traits of an earlier schema.
        let compiled = SQLText.withBytes(of: self.sql) {
            try? Statement.compile($0, from: 0, on: connection, keep: false)
        }
        guard let statement = compiled?.statement, statement.readsOnlyDatabase else { return nil }
        connection.beginMemory(valueSize: self.size, patternCount: statement.patternCount)
        connection.limitValues(of: statement)
        _ = connection.takeFailedRead()
        authorizer.remainingSelects = NestingLimit.maximumSelects
        authorizer.deniesChanges = true
        let clockReads = rp_clock_reads()
        let digest = connection.running { self.digestOfRows(of: statement) { progress.now <= deadline } }
        statement.reset()
        guard rp_clock_reads() == clockReads, connection.takeFailedRead() == nil,
            Self.isDeterministic(statement, on: connection)
        else { return nil }
        return digest
    }

    private func digestOfRows(of statement: Statement, hasTime: () -> Bool) -> [UInt8]? {
        for (index, parameter) in self.parameters.enumerated() {
            guard parameter.bind(to: statement, at: index + 1) else { return nil }
        }
        let digest = RowsDigest()
        for _ in 0..<(self.rowLimit ?? .max) {
            let result = statement.step()
            guard hasTime() else { return nil }
            if result == SQLITE_DONE {
                digest.addColumns(of: statement)
                break
            }
            guard result == SQLITE_ROW, digest.addRow(of: statement) else { return nil }
        }
        return digest.bytes
    }

    /// Returns `false` if the functions or the virtual tables of a statement that has just run may depend on more than
    /// their arguments and the database. Two equal results would not prove that the client has got the same one.
    private static func isDeterministic(_ statement: Statement, on connection: Connection) -> Bool {
        let called = connection.authorizer.calledFunctions ?? []
        guard called.isDisjoint(with: Self.randomFunctions) else { return false }
        guard let own = connection.definitions?.own, !own.isEmpty else { return true }
        if own.hasModules, Bytecode.opensVirtualTable(statement, on: connection) != false { return false }
        let calledOwn = called.filter { own.record.versions[$0] != nil }
        guard !calledOwn.isEmpty else { return true }
        // `PRAGMA case_sensitive_like` puts SQLite's own LIKE in the place of the application's.
        if connection.authorizer.hasAllowedState, calledOwn.contains(DefinitionKey(.function, "like")) { return false }
        // The first column is the name, and the sixth has the flags.
        let overloads = try? connection.texts(of: "PRAGMA function_list")
        return overloads?.allSatisfy { row in
            !calledOwn.contains(DefinitionKey(.function, row[0])) || (Int32(row[5]) ?? 0) & SQLITE_DETERMINISTIC != 0
        } ?? false
    }

    private static let randomFunctions = ["random", "randomblob"].map { DefinitionKey(.function, $0) }
}

extension Statement {
    /// Whether the statement changes nothing, and does not ask about its session.
    fileprivate var readsOnlyDatabase: Bool { self.traits.isSubset(of: [.isPragma, .readsPragma]) }

    /// Returns the SQL, or `nil` if it has more bytes, or is not valid UTF-8.
    func exactSQL(ofAtMost size: Int) -> String? {
        guard let text = sqlite3_sql(self.handle), let sql = String(validatingCString: text) else { return nil }
        return sql.utf8.count <= size ? sql : nil
    }
}
