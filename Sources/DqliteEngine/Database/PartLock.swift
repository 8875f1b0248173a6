internal import DqliteRaft
internal import Synchronization

/// Lets the databases propose their commit groups in parts one after the other (rule 21).
///
/// A log keeps all entries from the first part of a group until the last one. If the parts of many groups alternated,
/// a follower would need space for all of them before it could free any.
final class PartLock: Sendable {
    /// How long a database keeps the lock without another part, because a lane can be busy with a long statement.
    private static let patience: Duration = .seconds(1)

    private let holder: Mutex<(database: ObjectIdentifier, end: Instant)?> = Mutex(nil)

    /// Takes the lock for a database, or extends its time. Returns `false` if another one has it.
    func take(for database: Database) -> Bool {
        let (id, now) = (ObjectIdentifier(database), database.parts.clock.now)
        return self.holder.withLock { holder in
            if let holder, holder.database != id, now < holder.end { return false }
            holder = (id, now + Self.patience)
            return true
        }
    }

    func end(for database: Database) {
        self.holder.withLock { if $0?.database == ObjectIdentifier(database) { $0 = nil } }
    }
}
