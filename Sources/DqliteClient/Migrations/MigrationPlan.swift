/// Decides what a call of `migrate` does next.
struct MigrationPlan {
    /// The work of one transaction.
    struct Step {
        enum Kind {
            case apply
            /// Apply a migration although the database has later ones.
            case applyLate
            /// Record migrations without running them.
            case record
        }

        var kind: Kind
        /// This is empty if a group was rolled back.
        var migrations: [DqliteMigration]
    }

    private let migrations: [DqliteMigration]
    /// The migrations that an imported database already has.
    private var imported: [DqliteMigration] = []
    /// This is `nil` unless this call has found a new database, and no group has failed.
    private(set) var groups: MigrationGroups?
    private var mayGroup = true

    init(_ list: DqliteMigrations) throws(DqliteError) {
        // Compute each checksum only once.
        self.migrations = list.migrations.map {
            DqliteMigration($0.name, checksum: $0.checksum, schedule: $0.schedule, sql: $0.sql)
        }
        var names: Set<String> = []
        if let repeated = self.migrations.first(where: { !names.insert($0.name).inserted }) {
            throw DqliteError(
                .invalidMigration, reason: "two migrations are named \(repeated.name); rename one of them")
        }
        guard let name = list.lastImported else { return }
        guard let last = self.migrations.firstIndex(where: { $0.name == name }) else {
            let similar = self.migrations.first { $0.name.hasPrefix(name) || name.hasPrefix($0.name) }
            throw DqliteError(
                .invalidMigration,
                reason: "assumingApplied(through:) names \(name), but no migration has this name"
                    + (similar.map { "; did you mean \($0.name)?" } ?? ""))
        }
        self.imported = Array(self.migrations[...last])
    }

    /// Lets migrations share transactions if the database is new.
    mutating func allowGroups(after history: MigrationHistory) {
        guard exchange(&self.mayGroup, with: false), history.isNew, self.migrations.count > 1 else { return }
        self.groups = MigrationGroups(self.migrations)
    }

    mutating func groupFailed() { self.groups = nil }

    /// Returns the next step, or `nil` if the database has all migrations.
    ///
    /// - Throws: ``DqliteError`` if the applied migrations differ from those of the program.
    func next(after history: MigrationHistory) throws(DqliteError) -> Step? { try self.steps(after: history).first }

    var hasReindex: Bool { self.migrations.contains(where: \.hasReindex) }

    /// Returns the steps that can be known now.
    func steps(after history: MigrationHistory) throws(DqliteError) -> [Step] {
        if self.isImported(history) { return [Step(kind: .record, migrations: self.imported)] }
        let orderedNames = Set(history.ordered.map(\.name))
        var rest = history.ordered[...]
        var steps: [Step] = []
        for migration in self.migrations {
            if migration.schedule == .whenChanged, !orderedNames.contains(migration.name) {
                guard history.unordered[migration.name] != migration.checksum else { continue }
                steps.append(Step(kind: .apply, migrations: [migration]))
            } else if let checksum = history.unordered[migration.name] {
                try Self.check(migration, checksum)
            } else if let applied = rest.first {
                if applied.name == migration.name {
                    try Self.check(migration, rest.removeFirst().checksum)
                } else if migration.schedule == .whenMissing, !orderedNames.contains(migration.name) {
                    steps.append(Step(kind: .applyLate, migrations: [migration]))
                } else {
                    throw DqliteError(
                        .invalidMigration,
                        reason:
                            "the database has applied migration \(applied.name) instead of \(migration.name); do not "
                            + "rename, remove, or reorder applied migrations, and give new ones names that sort last")
                }
            } else {
                steps.append(Step(kind: .apply, migrations: [migration]))
            }
        }
        // A newer program has migrated the database, so do not restore older texts.
        guard rest.isEmpty else { return steps.filter { $0.migrations[0].schedule != .whenChanged } }
        // Only a further migration in order shows that this program is newer than the one with the recorded text.
        guard let changed = self.changed(since: history).first else { return steps }
        guard steps.contains(where: { $0.migrations[0].schedule == .inOrder }) else {
            throw DqliteError(
                .invalidMigration,
                reason: "the database has another text of the repeatable migration \(changed), which may be newer; "
                    + "add a numbered migration, which can be empty, with each change")
        }
        return steps
    }

    /// Returns the names of the repeatable migrations that the database has with another text. The transaction of a
    /// migration in order deletes their records, so that they run afterward, even if the program restarts in between.
    func changed(since history: MigrationHistory) -> [String] {
        self.migrations.filter {
            $0.schedule == .whenChanged && (history.unordered[$0.name] ?? $0.checksum) != $0.checksum
        }.map(\.name)
    }

    /// Returns the repeatable migrations that a new database runs after all others, if this database has their texts.
    func lastRepeatables(in history: MigrationHistory) -> [DqliteMigration] {
        // A newer program may have dropped their objects for good.
        if let last = history.ordered.last, !self.migrations.contains(where: { $0.name == last.name }) { return [] }
        let start: Int = self.migrations.lastIndex { $0.schedule != .whenChanged }.map { $0 + 1 } ?? 0
        return self.migrations[start...].filter { history.unordered[$0.name] == $0.checksum }
    }

    private static func check(_ migration: DqliteMigration, _ checksum: String) throws(DqliteError) {
        guard checksum != migration.checksum, checksum != migration.checksumBeforeConversion else { return }
        throw DqliteError(
            .invalidMigration,
            reason: "migration \(migration.name) has changed since it was applied; restore it, and put the change "
                + "into a new migration")
    }

    /// Returns `true` if the database has no record of migrations, but has a table that the imported ones mention.
    /// Other tables do not count, because a program may create some in a new database before it calls `migrate`.
    private func isImported(_ history: MigrationHistory) -> Bool {
        guard !self.imported.isEmpty, history.ordered.isEmpty, history.unordered.isEmpty else { return false }
        let tables = history.tables.filter { !$0.hasPrefix("sqlite_") && !$0.hasPrefix("dqlite_migration") }
        guard !tables.isEmpty else { return false }
        let words = Set(self.imported.lazy.flatMap { Self.words(in: $0.sql) })
        return tables.contains { words.isSuperset(of: Self.words(in: $0)) }
    }

    private static func words(in text: String) -> [Substring] {
        text.lowercased().split { !$0.isLetter && !$0.isNumber && $0 != "_" }
    }
}
