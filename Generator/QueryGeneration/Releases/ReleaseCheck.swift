/// Checks that the deployed release keeps working while a new one migrates its databases.
struct ReleaseCheck {
    private typealias Migration = MigrationRunner.Migration

    private let release: QueryGeneration
    private let deployed: QueryGeneration
    private let settings: Configuration
    private(set) var log = Diagnostics()
    /// The text after `accept:` for each finding.
    private(set) var keys: [String] = []
    /// The findings so far, which later migrations would repeat.
    private var seen: Set<[String]> = []
    /// The migration or the settings that are being checked.
    private var place: (name: String, file: SourceFile)

    /// Neither release may have mistakes.
    init(_ release: QueryGeneration, against deployed: QueryGeneration) {
        var ignored = Diagnostics()
        let file: SourceFile = release.configuration ?? SourceFile(path: "queries.conf", bytes: [])
        self.release = release
        self.deployed = deployed
        self.place = ("queries.conf", file)
        self.settings = Configuration(release.configuration, &ignored)
        do throws(SQLError) { try self.run(Configuration(deployed.configuration, &ignored)) } catch {
            self.log.error(self.place.file, 0, "this fails on the deployed schema: \(error.message)")
        }
        // Such a line can also accept a finding of the build.
        let keys: [String] = self.keys + release.findingKeys
        for line in self.settings.accepted where !keys.contains(where: { Self.accepts(line, $0) }) {
            self.log.warning(file, line.offset, "this line accepts no finding; remove it if its release is deployed")
        }
    }

    private mutating func run(_ oldSettings: Configuration) throws(SQLError) {
        var database: Database = try Self.applying(self.deployed.migrations, to: Database(), oldSettings)
        let old = try SchemaVersion(database, oldSettings)
        // No migration can harm a statement that already fails, as with a broken foreign key.
        let statements: [DeployedStatement] = self.deployed.statements.compactMap {
            try? DeployedStatement($0, in: old)
        }
        func users(of column: Schema.Column) -> [String] { statements.filter { $0.uses(column) }.map(\.name) }
        // Each step so far, and for each statement the last one in which it worked.
        var (steps, lastSteps): ([SchemaVersion], [String: Int]) = ([old], [:])
        func compare() throws(SQLError) {
            let new = try SchemaVersion(database, self.settings)
            let comparison = try SchemaComparison(statements, self.deployed.columns, from: old, to: new)
            // Programs are compared with those of that step, so that an accepted finding hides no later one.
            let groups = Dictionary(grouping: comparison.statements) { lastSteps[$0.name] ?? 0 }
            for (step, group) in groups.sorted(by: { $0.key < $1.key }) {
                let programs = ProgramComparison(old: steps[step], new: new, settings: self.settings, statements: group)
                for finding in try programs.findings() { self.report(finding) }
                for statement in group { lastSteps[statement.name] = steps.count }
            }
            for finding in comparison.findings where self.seen.insert([finding.subject, finding.problem]).inserted {
                self.report(finding)
            }
            // The first step has the deployed schema, on which the statements are known to work.
            for name in comparison.unanalyzed where steps.count > 1 && self.seen.insert([name]).inserted {
                let problem = "the check cannot analyze this statement, so a result may become NULL unnoticed"
                self.report(Finding(.analysis, name, problem, [name]))
            }
            steps.append(new)
        }
        // The new settings alone can remove a function, or change a stored form.
        try compare()
        for column in self.deployed.columns {
            guard let new = self.release.columns.first(where: { $0.name == column.name && $0.table == column.table }),
                new.type.name == column.type.name, new.type.form ?? .standard != column.type.form ?? .standard
            else { continue }
            self.report(
                Finding(.type, column.fullName, "\(column.fullName) gets another stored form", users(of: column)))
        }
        let pending: [Migration] = self.release.migrations.filter { new in
            !self.deployed.migrations.contains { $0.name == new.name && Self.isUnchanged($0, new) }
        }
        let hasSteps: Bool = self.compareHistories()
        for migration in pending {
            self.place = (migration.name, migration.source)
            guard hasSteps else { continue }
            ErrorOutput.begin(migration.source, at: 0)
            database = try Self.applying([migration], to: database, self.settings)
            if migration.name == pending.last?.name {
                try UpgradedSchema.restoreObjects(of: self.release.migrations, in: database)
            }
            do throws(SQLError) {
                for (column, problem) in try steps[steps.count - 1].miscopiedColumns(migration.sql, self.settings)
                where old.schema.table(column.table) != nil {
                    self.report(Finding(.copy, column.fullName, problem, users(of: column)))
                }
            } catch {
                self.report(Finding(.copy, "", "cannot try this with sample rows: " + error.message))
            }
            try compare()
        }
        let upgraded: Database = database
        database = try Self.applying(self.release.migrations, to: Database(), self.settings)
        // If no database can take these steps, compare only their result.
        guard hasSteps else { return try compare() }
        for finding in try UpgradedSchema.differences(of: upgraded, from: database) { self.report(finding) }
    }

    private static func applying(_ migrations: [Migration], to database: Database, _ settings: Configuration)
        throws(SQLError) -> Database
    {
        var database: Database = database
        for migration in migrations {
            database = try .session(on: database, settings)
            try database.replay(migration.sql, skipping: MigrationRunner.rowKeywords)
        }
        return database
    }

    /// Returns `true` if the deployed migrations are the first ones of the release.
    private mutating func compareHistories() -> Bool {
        let count: Int = self.keys.count
        let new: [Migration] = self.release.migrations
        var rest: [Migration] = self.deployed.migrations.filter { $0.schedule != .whenChanged }
        for name in rest.map(\.name) where !new.map(\.name).contains(name) {
            rest.removeAll { $0.name == name }
            self.place.name = name
            self.report(Finding(.removed, "", "the deployed migration \(name) is missing"))
        }
        for migration in new where migration.schedule != .whenChanged {
            guard let next = rest.first else { break }
            let old: Migration? = rest.firstIndex { $0.name == migration.name }.map { rest.remove(at: $0) }
            if let old, !Self.isUnchanged(old, migration) {
                self.place = (migration.name, migration.source)
                self.report(Finding(.edited, "", "the deployed migration \(old.name) has changed"))
            } else if next.name != migration.name, old != nil || migration.schedule != .whenMissing {
                self.place = (migration.name, migration.source)
                self.report(Finding(.order, "", "\(migration.name) comes before the deployed \(next.name)"))
            }
        }
        let names: Set<String> = Set(self.deployed.migrations.map(\.name))
        if !new.contains(where: { $0.schedule == .inOrder && !names.contains($0.name) }) {
            for migration in new where migration.schedule == .whenChanged {
                guard let old = self.deployed.migrations.first(where: { $0.name == migration.name }),
                    !Self.isUnchanged(old, migration)
                else { continue }
                self.place = (migration.name, migration.source)
                self.report(Finding(.repeatable, "", "only the repeatable migration \(old.name) has changed"))
            }
        }
        return self.keys.count == count
    }

    /// Compares checksums as `MigrationPlan` does, which also accepts a file that was converted to UTF-8.
    private static func isUnchanged(_ old: Migration, _ new: Migration) -> Bool {
        let unconverted = String(
            String.UnicodeScalarView(new.sql.unicodeScalars.map { $0.isASCII ? $0 : "\u{fffd}" }))
        return [new.checksum ?? MigrationScript.checksum(new.sql), MigrationScript.checksum(unconverted)]
            .contains(old.checksum ?? MigrationScript.checksum(old.sql))
    }

    private mutating func report(_ finding: Finding) {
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

    /// Returns `true` if a line `accept:` covers the finding with this key.
    static func accepts(_ line: SourceFile.Word, _ key: String) -> Bool {
        let texts: [String] = [line.text, key].map { $0.lowercased().filter { !" \"".contains($0) } }
        // A line with a table covers its columns.
        return texts[0] == texts[1] || key.contains(" copy ") && texts[1].hasPrefix(texts[0] + ".")
    }
}
