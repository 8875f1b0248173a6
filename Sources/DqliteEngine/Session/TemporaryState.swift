internal import CDqliteSQLite

/// Follows what a session holds that a new one cannot get: above all, its committed TEMP objects and rows (rule 74).
struct TemporaryState {
    private enum Stage {
        /// ``version`` covers all statements so far.
        case settled
        /// A statement may have changed TEMP objects, and its transaction may commit or roll back.
        ///
        /// - `commits`: The number of commits to the TEMP database before that statement, or `nil` if it is unknown.
        /// - `mayBeEmpty`: Whether a statement may have dropped the last object.
        case changing(commits: UInt32?, mayBeEmpty: Bool)
    }

    private var stage = Stage.settled
    /// Whether the session has something that the TEMP schema does not show, and that only its end removes.
    private var hasUnlistedState = false
    /// The field `temporary_version` of SessionContents.
    private(set) var version: UInt64 = 0

    var isSettled: Bool { if case .settled = self.stage { true } else { false } }

    /// Call this before a statement runs that can change TEMP objects or their rows.
    mutating func willChange(on connection: Connection, mayDrop: Bool) {
        self.noteHiddenChange(on: connection)
        switch self.stage {
        case .settled: self.stage = .changing(commits: connection.temporaryCommits, mayBeEmpty: mayDrop)
        case .changing(let commits, let mayBeEmpty):
            self.stage = .changing(commits: commits, mayBeEmpty: mayBeEmpty || mayDrop)
        }
    }

    /// Notes changes that only the authorizer has seen, such as those of a function that runs SQL.
    private mutating func noteHiddenChange(on connection: Connection) {
        guard exchange(&connection.authorizer.hasChangedTemporary, with: false) else { return }
        let commits: UInt32? = if case .changing(let commits, _) = self.stage { commits } else { nil }
        self.stage = .changing(commits: commits, mayBeEmpty: true)
    }

    /// Call this after the statements of a request. In case of doubt, ``version`` becomes `sessionVersion`.
    mutating func update(on connection: Connection, sessionVersion: UInt64) {
        if exchange(&connection.authorizer.hasLeftUnlistedState, with: false) {
            self.hasUnlistedState = true
            self.version = sessionVersion
        }
        self.noteHiddenChange(on: connection)
        guard case .changing(let earlier, var mayBeEmpty) = self.stage else { return }
        // A first CREATE can have failed.
        mayBeEmpty = mayBeEmpty || self.version == 0
        let commits = connection.temporaryCommits
        if commits != earlier { self.version = sessionVersion }
        guard connection.isInAutocommit else {
            self.stage = .changing(commits: commits, mayBeEmpty: mayBeEmpty)
            return
        }
        self.stage = .settled
        guard mayBeEmpty, !self.hasUnlistedState else { return }
        if connection.lacksTemporaryObjects {
            self.version = 0
        } else if self.version == 0 {
            self.version = sessionVersion
        }
    }

    /// Call this instead of ``update(on:sessionVersion:)`` if the connection is lost with its state.
    mutating func giveUp(sessionVersion: UInt64) {
        if !self.isSettled { self.version = sessionVersion }
        self.stage = .settled
    }
}

extension Connection {
    /// A number that changes with each commit to the TEMP database. After BEGIN IMMEDIATE, that may have been empty.
    fileprivate var temporaryCommits: UInt32 {
        var count: UInt32 = 0
        sqlite3_file_control(self.handle, "temp", SQLITE_FCNTL_DATA_VERSION, &count)
        return count
    }

    /// Whether there is certainly no TEMP object. SQLite never drops `sqlite_sequence`, but empties it.
    fileprivate var lacksTemporaryObjects: Bool {
        // The query is a transaction, so it would use up this setting.
        guard (try? self.texts(of: "PRAGMA defer_foreign_keys")) == [["0"]] else { return false }
        return (try? self.texts(of: "SELECT 1 FROM temp.sqlite_master WHERE name <> 'sqlite_sequence' LIMIT 1")) == []
    }
}
