/// Decides which files are migrations, and in which order they run.
struct MigrationOrder {
    /// The migrations, in order.
    private(set) var files: [MigrationFile] = []

    /// - Parameter journal: Drizzle's list of the migrations, if there is one.
    init(_ sources: [SourceFile], journal: SourceFile?, _ log: inout Diagnostics) {
        let all = sources.map(MigrationFile.init).sorted { $0.precedes($1) }
        let isPlain = Self.isPlain(all)
        let upVersions = Set(all.filter { if case .versioned = $0.role { true } else { false } }.map(\.version))
        var (first, unnumbered, repeatable) = ([MigrationFile](), [MigrationFile](), [MigrationFile]())
        var baseline: MigrationFile?
        for file in all {
            switch file.role {
            case .versioned: self.files.append(file)
            case .schema: first.append(file)
            case .repeatable: repeatable.append(file)
            case .baseline:
                if let baseline { Self.ignore(baseline, "\(file.name) replaces it", &log) }
                baseline = file
            // Of all tools, only sql-migrate runs files without a number.
            case .unnumbered where MigrationScript.isForSQLMigrate(file.source): unnumbered.append(file)
            case .unnumbered:
                let example = file.hasFolder ? "0001_\(file.name)" : "0001_\(file.name).sql"
                let reason = "the name of a migration must start with a number, as in \(example)"
                if isPlain { Self.skip(file, reason, &log) } else { log.error(file.source, 0, reason) }
            case .down where upVersions.contains(file.version): break
            case .down:
                Self.ignore(file, "it undoes a migration, and no migration has its number", &log)
                // A database may have recorded this file, so it stays in the list, without its statements.
                if isPlain, file.source.hasStandardPath { self.files.append(file) }
            case .other(let reason): Self.skip(file, reason, &log)
            }
        }
        if let baseline { self.start(with: baseline, &log) }
        if let journal { self.follow(journal, isPlain: isPlain, &log) } else { self.checkVersions(&log) }
        self.files = first + self.files + unnumbered + repeatable
        self.checkNames(&log)
        self.allowLateMigrations()
        if self.files.isEmpty, let file = all.first, !log.hasMistakes {
            log.error(file.source, 0, "none of the SQL files in Migrations is a migration")
        }
    }

    /// Returns `true` if there are files named `Migrations/*.sql`, and their numbers are unique and of the same length.
    /// Earlier versions applied all files of such a folder in the order of their names, and databases record this.
    private static func isPlain(_ all: [MigrationFile]) -> Bool {
        let files = all.filter(\.source.hasStandardPath)
        return !files.isEmpty && Set(files.map(\.number)).count == files.count
            && files.allSatisfy { !$0.isFlyway && !$0.number.isEmpty && $0.number.count == files[0].number.count }
    }

    /// Reports a file without whose statements a database can lack tables or rows.
    private static func skip(_ file: MigrationFile, _ reason: String, _ log: inout Diagnostics) {
        log.finding(file.source, 0, "this file does not run, because \(reason)", key: file.name + " skipped")
    }

    /// Warns about a file that no database needs.
    private static func ignore(_ file: MigrationFile, _ reason: String, _ log: inout Diagnostics) {
        log.warning(file.source, 0, "this file does not run, because \(reason)")
    }

    private mutating func start(with baseline: MigrationFile, _ log: inout Diagnostics) {
        let replaced = self.files.prefix { $0.version == baseline.version || $0.precedes(baseline) }
        for file in replaced { Self.ignore(file, "\(baseline.name) replaces it", &log) }
        self.files.replaceSubrange(replaced.indices, with: [baseline])
    }

    private func checkVersions(_ log: inout Diagnostics) {
        for (file, next) in zip(self.files, self.files.dropFirst()) where file.version == next.version {
            // Prisma and sql-migrate identify a migration by its whole name.
            let allowsSame = [file, next].allSatisfy {
                $0.hasFolder && $0.source.name == "migration" || MigrationScript.isForSQLMigrate($0.source)
            }
            guard !allowsSame, file.name != next.name else { continue }
            return log.error(next.source, 0, "\(file.name) has the same number; give this migration the next one")
        }
    }

    private func checkNames(_ log: inout Diagnostics) {
        var paths: [String: String] = [:]
        for file in self.files {
            guard let other = paths.updateValue(file.source.path, forKey: file.name) else { continue }
            log.error(file.source, 0, "\(other) is also the migration \(file.name); remove one of them")
        }
    }

    /// Orders the migrations as Drizzle's journal lists them. Files with higher numbers follow, because they were added
    /// without Drizzle.
    private mutating func follow(_ journal: SourceFile, isPlain: Bool, _ log: inout Diagnostics) {
        var tags: [String] = []
        do throws(SQLError) {
            let json = Schema.quoted(journal.text(0..<journal.bytes.count))
            try Database().rows("SELECT value ->> 'tag' FROM json_each(\(json), '$.entries')") {
                tags.append($0.text(0))
            }
        } catch {
            return log.error(journal, 0, "cannot read the list of migrations: \(error.message)")
        }
        let indexes = Dictionary(self.files.enumerated().map { ($1.name, $0) }) { first, _ in first }
        let listed = tags.compactMap { indexes[$0] }
        let order = listed + self.files.indices.dropFirst((listed.max() ?? -1) + 1)
        let missing = tags.first { indexes[$0] == nil }.map { "the journal lists \($0), but \($0).sql does not exist" }
        if isPlain {
            guard missing != nil || order != Array(self.files.indices) else { return }
            return log.finding(
                journal, 0,
                missing ?? "all migrations run in the order of their numbers, which differs from this journal",
                key: "_journal differs")
        }
        if let missing { return log.error(journal, 0, missing) }
        for index in Set(self.files.indices).subtracting(order).sorted() {
            Self.skip(self.files[index], "meta/_journal.json does not list it", &log)
        }
        self.files = order.map { self.files[$0] }
    }

    /// Earlier versions skipped files without a standard path, so a database may have later migrations but not these.
    private mutating func allowLateMigrations() {
        let last = self.files.lastIndex { $0.source.hasStandardPath && !$0.isFlyway && !$0.number.isEmpty }
        for index in 0..<(last ?? 0) where !self.files[index].source.hasStandardPath {
            self.files[index].schedule = .whenMissing
        }
    }
}
