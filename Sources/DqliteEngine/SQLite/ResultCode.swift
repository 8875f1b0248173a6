internal import CDqliteSQLite
internal import DqliteProtocol

/// An extended SQLite result code.
struct ResultCode: Error, Equatable {
    let value: Int32

    /// Whether the code is SQLITE_IOERR_FSYNC or SQLITE_IOERR_DIR_FSYNC, macros that Swift cannot import.
    var isFailedSync: Bool { self.value == SQLITE_IOERR | (4 << 8) || self.value == SQLITE_IOERR | (5 << 8) }

    init(_ value: Int32) { self.value = value }

    /// The primary result code.
    var primary: Int32 { self.value & 0xff }

    /// SQLite's description of the code.
    var text: String { String(cString: sqlite3_errstr(self.value)) }

    /// Tells apart the errors for which SQLite has one code, so that no client has to read its messages. ``SelfTest``
    /// has a case for each.
    func reason(withMessage message: String) -> FailureReason {
        guard self.value == SQLITE_ERROR else { return .other }
        if message.hasPrefix("no such table: ") { return .missingTable }
        return message.hasPrefix("foreign key mismatch") ? .foreignKeyMismatch : .other
    }
}
