internal import CDqliteSQLite
internal import DqliteRaft
internal import Synchronization

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#else
    internal import Darwin
#endif

/// The last ``ImmediateRead`` of a session, which its state machine does not see. Any thread may use it.
final class LastRead: Sendable {
    private let time = Atomic<Int64>(-1)
    private let sql = Mutex(StatementText())
    /// The hash of that SQL, so that a repeated read copies nothing and takes no lock. It changes only under the lock.
    private let hash = Atomic<UInt64>(0)

    /// When the read ended, or `nil` if there was none.
    var end: Instant? {
        let time = self.time.load(ordering: .relaxed)
        return time < 0 ? nil : Instant(.nanoseconds(time))
    }

    func text(_ form: StatementText.Form) -> String { self.sql.withLock { $0.text(form) } }

    /// Records a read. Of concurrent reads, any one can remain.
    ///
    /// - Parameter end: The time in nanoseconds.
    func note(_ statement: Statement, hash: UInt64, end: Int64) {
        if self.hash.load(ordering: .relaxed) != hash, let sql = sqlite3_sql(statement.handle) {
            self.sql.withLock { text in
                self.hash.store(hash, ordering: .relaxed)
                text.set(UnsafeRawBufferPointer(start: sql, count: strnlen(sql, StatementText.maximumSize + 1)))
                text.set(statement.label)
            }
        }
        self.time.store(end, ordering: .relaxed)
    }
}
