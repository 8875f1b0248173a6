extension DqliteError {
    /// Whether the statement violates a UNIQUE or PRIMARY KEY constraint.
    public var isUniqueViolation: Bool { self.hasResultCode(in: [2067, 1555, 2579]) }
    /// Whether the statement violates a foreign key.
    public var isForeignKeyViolation: Bool { self.hasResultCode(in: [787]) }
    /// Whether the statement violates a NOT NULL constraint.
    public var isNotNullViolation: Bool { self.hasResultCode(in: [1299]) }
    /// Whether the statement violates a CHECK constraint.
    public var isCheckViolation: Bool { self.hasResultCode(in: [275]) }
    /// Whether the statement violates a constraint of any kind.
    public var isConstraintViolation: Bool { self.code == .sqlite && self.server?.resultCode == 19 }
    /// Whether the node returned SQLITE_BUSY: another session was writing for too long, a deferred transaction has read
    /// data that another one has changed since, or the node has reached a limit. The statement changed nothing.
    public var isBusy: Bool { self.code == .sqlite && self.server?.resultCode == 5 }
    /// Whether the database does not exist. See ``DqliteClient/existingDatabase(named:migrations:file:line:)``.
    public var isDatabaseMissing: Bool { self.hasResultCode(in: [1002]) }

    private func hasResultCode(in codes: [UInt64]) -> Bool {
        guard self.code == .sqlite, let server = self.server else { return false }
        return codes.contains(server.extendedResultCode)
    }
}

extension DqliteError.ServerInfo {
    /// The name of SQLite's result code, such as `SQLITE_CONSTRAINT_UNIQUE`, or `nil` for rare codes and those that
    /// dqlite defines.
    public var resultCodeName: String? { Self.names[self.extendedResultCode] }

    /// The codes that statements usually return: https://www.sqlite.org/rescode.html.
    private static let names: [UInt64: String] = [
        1: "SQLITE_ERROR", 4: "SQLITE_ABORT", 5: "SQLITE_BUSY", 6: "SQLITE_LOCKED", 7: "SQLITE_NOMEM",
        8: "SQLITE_READONLY", 9: "SQLITE_INTERRUPT", 10: "SQLITE_IOERR", 11: "SQLITE_CORRUPT", 12: "SQLITE_NOTFOUND",
        13: "SQLITE_FULL", 14: "SQLITE_CANTOPEN", 15: "SQLITE_PROTOCOL", 17: "SQLITE_SCHEMA", 18: "SQLITE_TOOBIG",
        19: "SQLITE_CONSTRAINT", 20: "SQLITE_MISMATCH", 21: "SQLITE_MISUSE", 23: "SQLITE_AUTH", 25: "SQLITE_RANGE",
        275: "SQLITE_CONSTRAINT_CHECK", 516: "SQLITE_ABORT_ROLLBACK", 517: "SQLITE_BUSY_SNAPSHOT",
        787: "SQLITE_CONSTRAINT_FOREIGNKEY", 1299: "SQLITE_CONSTRAINT_NOTNULL", 1555: "SQLITE_CONSTRAINT_PRIMARYKEY",
        1811: "SQLITE_CONSTRAINT_TRIGGER", 2067: "SQLITE_CONSTRAINT_UNIQUE", 2579: "SQLITE_CONSTRAINT_ROWID",
        3091: "SQLITE_CONSTRAINT_DATATYPE",
    ]
}
