/// Checks that the deployed release keeps working while a new one migrates its databases.
struct ReleaseCheck {
    private typealias Migration = MigrationRunner.Migration

    private let release: QueryGeneration
    private let deployed: QueryGeneration
    private let settings: Configuration
    private(set) var log: Diagnostics = Diagnostics()
    /// The text after `accept:` for each finding.
    private(set) var keys: [String] = []
    /// The findings so far, which later migrations would repeat.
    private var seen: Set<[String]> = []
    /// The migration or the settings that are being checked.
    private var place: (name: String, file: SourceFile)

    /// Neither release may have errors.
    init(_ release: QueryGeneration, against deployed: QueryGeneration) {
        var ignored: Diagnostics = Diagnostics()
        let file: SourceFile = release.configuration ?? SourceFile(path: "queries.conf", bytes: [])
        (self.release, self.deployed, self.place) = (release, deployed, ("queries.conf", file))
        self.settings = Configuration(release.configuration, &ignored)
        do throws(SQLError) { try self.run(Configuration(deployed.configuration, &ignored)) } catch {
            self.log.error(self.place.file, 0, "this fails on the deployed schema: \(error.message)")
        }
        for line in self.settings.accepted where !self.keys.contains(where: { Self.accepts(line, $0) }) {
            self.log.warning(file, line.offset, "this line accepts no finding; remove it if its release is deployed")
        }
    }

    private mutating func run(_ oldSettings: Configuration) throws(SQLError) {
        var database: Database = try Self.applying(self.deployed.migrations, to: Database(), oldSettings)
        let old: SchemaVersion = try SchemaVersion(database, oldSettings)
        // No migration can harm a statement that already fails, as with a broken foreign key.
        let meanings: [DeployedStatement.Meaning] = self.deployed.statements.compactMap { try? $0.meaning(in: old) }
        func users(of column: Schema.Column) -> [String] {
            meanings.filter { $0.uses(column.name.lowercased(), of: column.table.lowercased()) }.map(\.statement.name)
        }
        func compare() throws(SQLError) -> SchemaVersion {
            let new: SchemaVersion = try SchemaVersion(database, self.settings)
            for finding in try SchemaComparison(meanings, self.deployed.columns, from: old, to: new).findings {
                self.report(finding)
            }
            return new
        }
        // The new settings alone can remove a function, or change a stored form.
        var previous: SchemaVersion = try compare()
        for column in self.deployed.columns {
            guard let new = self.release.columns.first(where: { $0.name == column.name && $0.table == column.table }),
                new.type.name == column.type.name, new.type.form ?? .standard != column.type.form ?? .standard
            else { continue }
            self.report(
                Finding(
                    kind: .type, subject: column.fullName, problem: "\(column.fullName) gets another stored form",
                    statements: users(of: column)))
        }
        let pending: [Migration] = self.release.migrations.filter { new in
            !self.deployed.migrations.contains { $0.name == new.name && Self.isUnchanged($0, new) }
        }
        guard self.compareHistories() else {
            // No database can take these steps, so compare only their result.
            if let last = pending.last { self.place = (last.name, last.source) }
            database = try Self.applying(self.release.migrations, to: Database(), self.settings)
            _ = try compare()
            return
        }
        for (index, migration) in pending.enumerated() {
            self.place = (migration.name, migration.source)
            ErrorOutput.begin(migration.source, at: 0)
            database = try Self.applying([migration], to: database, self.settings)
            var obstacle: String?
            do throws(SQLError) {
                for (column, problem) in try previous.miscopiedColumns(migration.sql, self.settings)
                where old.schema.table(column.table) != nil {
                    guard let problem else {
                        obstacle = "it does not copy the row of \(column.table)"
                        continue
                    }
                    self.report(
                        Finding(kind: .copy, subject: column.fullName, problem: problem, statements: users(of: column)))
                }
            } catch {
                obstacle = error.message
            }
            if let obstacle {
                self.log.warning(migration.source, 0, "cannot check this migration with sample rows: " + obstacle)
            }
            let next: SchemaVersion = try compare()
            if index > 0 { try self.compareNames(from: previous, to: next) }
            previous = next
        }
    }

    /// Finds the names whose meaning one migration changes. A comparison with the deployed schema misses those in a
    /// new view, and those behind the finding of an earlier migration.
    private mutating func compareNames(from previous: SchemaVersion, to next: SchemaVersion) throws(SQLError) {
        let meanings: [DeployedStatement.Meaning] = self.deployed.statements.compactMap {
            try? $0.meaning(in: previous)
        }
        for finding in try SchemaComparison(meanings, [], from: previous, to: next).findings
        where finding.kind == .meaning {
            self.report(finding)
        }
    }

    private static func applying(_ migrations: [Migration], to database: Database, _ settings: Configuration)
        throws(SQLError) -> Database
    {
        var database: Database = database
        for migration in migrations {
            database = try .session(on: database, settings)
            try database.replay(migration.sql, changingRows: false)
        }
        return database
    }

    /// Returns `true` if the deployed migrations are the first ones of the release.
    private mutating func compareHistories() -> Bool {
        let count: Int = self.keys.count
        let new: [Migration] = self.release.migrations
        var rest: [Migration] = []
        for old in self.deployed.migrations where old.schedule != .whenChanged {
            if new.contains(where: { $0.name == old.name }) {
                rest.append(old)
            } else {
                self.place.name = old.name
                self.report(Finding(kind: .removed, problem: "the deployed migration \(old.name) is missing"))
            }
        }
        for migration in new where migration.schedule != .whenChanged {
            guard let next = rest.first else { break }
            let old: Migration? = rest.firstIndex { $0.name == migration.name }.map { rest.remove(at: $0) }
            if let old, !Self.isUnchanged(old, migration) {
                self.place = (migration.name, migration.source)
                self.report(Finding(kind: .edited, problem: "the deployed migration \(old.name) has changed"))
            } else if next.name != migration.name, old != nil || migration.schedule != .whenMissing {
                self.place = (migration.name, migration.source)
                self.report(Finding(kind: .order, problem: "\(migration.name) comes before the deployed \(next.name)"))
            }
        }
        return self.keys.count == count
    }

    /// Compares checksums as `MigrationPlan` does, which also accepts a file that was converted to UTF-8.
    private static func isUnchanged(_ old: Migration, _ new: Migration) -> Bool {
        let unconverted: String = String(
            String.UnicodeScalarView(new.sql.unicodeScalars.map { $0.isASCII ? $0 : "\u{fffd}" }))
        return [new.checksum ?? MigrationScript.checksum(new.sql), MigrationScript.checksum(unconverted)]
            .contains(old.checksum ?? MigrationScript.checksum(old.sql))
    }

    private mutating func report(_ finding: Finding) {
        let identity: [String] = [finding.kind.rawValue, finding.subject, finding.problem] + finding.definition
        guard self.seen.insert(identity).inserted else { return }
        let key: String = [self.place.name, finding.kind.rawValue, finding.subject].filter { !$0.isEmpty }.joined(
            separator: " ")
        self.keys.append(key)
        guard !self.settings.accepted.contains(where: { Self.accepts($0, key) }) else { return }
        let statements: String =
            finding.statements.isEmpty ? "" : "for the deployed \(finding.statements.joined(separator: ", ")): "
        self.log.error(
            self.place.file, 0,
            "\(statements)\(finding.problem); \(finding.advice); "
                + "if this is safe, add \"accept: \(key)\" to queries.conf"
        )
    }

    private static func accepts(_ line: SourceFile.Word, _ key: String) -> Bool {
        line.text.lowercased().filter { !" \"".contains($0) } == key.lowercased().filter { !" \"".contains($0) }
    }
}
