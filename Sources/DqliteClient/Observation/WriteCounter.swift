import Synchronization

/// Tells a live query whether its client has written to its database while the loop was handling a result.
///
/// Writes of all tasks count, because a loop can write in child tasks, which the client cannot recognize.
final class WriteCounter: Sendable {
    private struct Database {
        var observers = 0
        /// The program's own sessions, on which it can write at any time.
        var sessions = 0
        /// The highest number of a write that has ended.
        var newestEnded: UInt64 = 0
    }

    private let begun = Atomic<UInt64>(0)
    /// The databases that have live queries or sessions.
    private let databases = Mutex<[String: Database]>([:])

    /// The number of the last write that has begun.
    var mark: UInt64 { self.begun.load(ordering: .acquiring) }

    /// Returns the number of a new write. Pass it to ``end(_:in:)`` afterwards, even if the write has failed.
    func begin() -> UInt64 { self.begun.wrappingAdd(1, ordering: .acquiringAndReleasing).newValue }

    func end(_ write: UInt64, in name: String) {
        self.databases.withLock { databases in
            if let newest = databases[name]?.newestEnded, newest < write { databases[name]?.newestEnded = write }
        }
    }

    func beginSession(in name: String) { self.change(name) { $0.sessions += 1 } }

    func endSession(in name: String) {
        self.end(self.begin(), in: name)
        self.change(name) { $0.sessions -= 1 }
    }

    func addObserver(of name: String) { self.change(name) { $0.observers += 1 } }

    func removeObserver(of name: String) { self.change(name) { $0.observers -= 1 } }

    /// Returns `true` if a write may have begun and ended since an observer of the database has read `mark`.
    func hasWritten(to name: String, since mark: UInt64) -> Bool {
        self.databases.withLock { $0[name].map { $0.sessions > 0 || $0.newestEnded > mark } ?? false }
    }

    private func change(_ name: String, _ body: (inout Database) -> Void) {
        self.databases.withLock { databases in
            var database = databases[name] ?? Database()
            body(&database)
            databases[name] = database.observers + database.sessions > 0 ? database : nil
        }
    }
}
