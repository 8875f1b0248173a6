import DqliteSQL

/// A change to a database's schema or data, as SQL.
public struct DqliteMigration: Hashable, Sendable {
    /// When a migration is applied.
    public struct Schedule: Hashable, Sendable {
        private enum Value { case inOrder, whenMissing, whenChanged }

        private let value: Value

        /// Once, and before all later migrations. It is an error if a database has a later migration but not this one.
        public static let inOrder = Schedule(value: .inOrder)
        /// Once, even if the database already has later migrations.
        ///
        /// Use this if you have deployed a migration with a lower number than one that some tenants had applied. These
        /// tenants reject it, and the others apply both, so neither a rollback nor a new number opens all tenants. Keep
        /// the name, and set the schedule in this release and in all later ones:
        /// ```swift
        /// var migrations = Migrations.all
        /// if let late = migrations.migrations.firstIndex(where: { $0.name == "0002_add_year" }) {
        ///     migrations.migrations[late].schedule = .whenMissing
        /// }
        /// ```
        /// Its SQL must also work after the later migrations. If you have reverted a migration that some tenants had
        /// applied, restore its file, and do the same. Then undo its effect with a new migration.
        public static let whenMissing = Schedule(value: .whenMissing)
        /// Once, and again whenever its checksum changes. Each change needs a new migration with ``inOrder``, which
        /// can be empty, and shows which text is newer. An older program then does not restore its own text. Put the
        /// new migration before this one, or a failure between the two keeps the older program from starting.
        public static let whenChanged = Schedule(value: .whenChanged)
    }

    /// The name, which identifies the migration. For a file, it is the file's name without the extension, or the name
    /// of the migration's own folder.
    public var name: String
    /// One or more statements, without parameters. They must not begin or end a transaction.
    ///
    /// Savepoints work. A single statement can have 15 MiB. The TEMP tables and the settings of a migration end with
    /// it.
    public var sql: String { didSet { self.declaredChecksum = nil } }
    /// When the migration is applied.
    public var schedule = Schedule.inOrder
    private var declaredChecksum: String?

    /// Creates a migration.
    public init(_ name: String, sql: String) {
        self.name = name
        self.sql = sql
    }

    /// Creates a migration with a checksum or a schedule.
    ///
    /// - Parameters:
    ///   - name: The name, which identifies the migration.
    ///   - checksum: The checksum to record, or `nil` for that of `sql`. The generator passes the checksum of the file
    ///     if `sql` is only a part of it.
    ///   - schedule: When the migration is applied.
    ///   - sql: The statements.
    public init(_ name: String, checksum: String? = nil, schedule: Schedule = .inOrder, sql: String) {
        self.init(name, sql: sql)
        self.declaredChecksum = checksum
        self.schedule = schedule
    }

    /// The checksum that the database records. Unless the initializer received another one, it is a hash of ``sql``
    /// that ignores carriage returns, which Git may add or remove.
    public var checksum: String { self.declaredChecksum ?? Self.hash(self.sql) }

    /// Whether the migration may adopt the versions of the leader's definitions.
    var hasReindex: Bool { SQLText.contains("REINDEX", in: self.sql) }

    /// The checksum that earlier versions recorded if the file was in an encoding such as Windows-1252, and has since
    /// been converted to UTF-8. They read each character beyond ASCII as U+FFFD.
    var checksumBeforeConversion: String {
        Self.hash(String(String.UnicodeScalarView(self.sql.unicodeScalars.map { $0.isASCII ? $0 : "\u{fffd}" })))
    }

    private static func hash(_ text: String) -> String {
        // FNV-1a. The checksum only detects mistakes, so it does not need a cryptographic hash.
        var hash: UInt64 = 0xcbf2_9ce4_8422_2325
        for byte in text.utf8 where byte != UInt8(ascii: "\r") {
            hash = (hash ^ UInt64(byte)) &* 0x100_0000_01b3
        }
        let digits = String(hash, radix: 16)
        return String(repeating: "0", count: 16 - digits.utf8.count) + digits
    }
}

/// All migrations of a program, and the schema that they create.
///
/// The generator of typed queries creates this value from the files in `Migrations/`. You can also write it yourself:
/// ```swift
/// let migrations = DqliteMigrations([
///     DqliteMigration("0001_create_book", sql: "CREATE TABLE book (title TEXT NOT NULL)"),
///     DqliteMigration("0002_add_year", sql: "ALTER TABLE book ADD COLUMN year INTEGER"),
/// ])
/// try await client.migrate(migrations)
/// ```
public struct DqliteMigrations: Hashable, Sendable {
    /// The migrations, in the order in which they are applied. Add new ones only at the end.
    public var migrations: [DqliteMigration]
    /// The schema after all migrations, for ``DqliteQueryable/verifySchema(_:options:file:line:)``.
    public var schema: DqliteSchema
    /// The functions and collations of `queries.conf`.
    package private(set) var declarations: [DqliteDeclaration] = []
    /// The name of the last migration that an imported database already has, or `nil` if there is no such database.
    private(set) var lastImported: String?

    /// Creates a value with the given migrations.
    public init(_ migrations: [DqliteMigration], schema: DqliteSchema = DqliteSchema([])) {
        self.migrations = migrations
        self.schema = schema
    }

    /// Returns these migrations with the functions and collations that the typed queries expect. A `DqliteDatabase`
    /// warns at its start if its definitions disagree with them.
    public func declaring(_ declarations: [DqliteDeclaration]) -> DqliteMigrations {
        var migrations = self
        migrations.declarations += declarations
        return migrations
    }

    /// Returns these migrations for a database that another tool has migrated, and that you have imported.
    ///
    /// If the database has no record of migrations, but has a table that the migrations up to `name` mention, `migrate`
    /// records these migrations as applied without running them. Any other database, such as a new one, gets all
    /// migrations. The call can therefore stay in your program:
    /// ```swift
    /// try await client.migrate(Migrations.all.assumingApplied(through: "0007_add_tags"))
    /// ```
    ///
    /// Before it records them, `migrate` checks that the database has the tables, columns, indexes, views, and triggers
    /// that they create in an empty one, and none that they drop. It cannot check changes of rows, or the text of a
    /// view, a trigger, or a constraint. If it cannot build that schema, it logs a warning, and checks nothing.
    ///
    /// - Parameter name: The name of the last migration that the other tool has applied. If no migration has this name,
    ///   or the check fails, `migrate` throws ``DqliteError/Code-swift.struct/invalidMigration``.
    public func assumingApplied(through name: String) -> DqliteMigrations {
        var migrations = self
        migrations.lastImported = name
        return migrations
    }
}
