import ArgumentParser
import DqliteNode

/// `dqlite restore`, which turns a moment of a continuous backup into SQLite files.
struct RestoreCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "restore",
        abstract: "Restore databases from a continuous backup (point-in-time recovery).",
        usage: """
            dqlite restore --from <location> [--time <time> | --moment <number>] <database> <file>
            dqlite restore --from <location> [--time <time> | --moment <number>] --all <folder>
            dqlite restore --from <location> [--time <time> | --moment <number>] --list
            dqlite restore --from <location> [--time <time> | --moment <number>] --find <query> <database>
            dqlite restore --from <location> --moments
            dqlite restore --from <location> --check-newest
            dqlite restore --from <location> --check
            """,
        discussion: """
            The result is an ordinary SQLite database, which "dqlite import" puts into a cluster. A file appears only \
            when it has matched its digest and has passed SQLite's integrity check, and then replaces an older \
            database. The command needs no node, and only reads the backup. To load a file from "dqlite backup" or a \
            scheduled backup, use "dqlite import" instead. The flags and the lists call a restore point a "moment", \
            and a gap in the backup a "hole".
            """)

    @OptionGroup var backup: BackupFlags

    @Option(
        help: """
            Use the last restore point at or before this time, such as 2026-03-01T02:15:00Z or "10 minutes ago". \
            (default: the newest)
            """, transform: DqliteBackupTime.parse)
    var time: DqliteBackupTime?

    @Option(
        help: ArgumentHelp(
            "Show the last restore point at which a query with one value was true. The search goes back from --time.",
            valueName: "query"))
    var find: String?

    @Flag(help: "Show the times that can be restored, and the databases at --time.")
    var list = false

    @Flag(help: "Show the number and the time of every restore point.")
    var moments = false

    @Flag(help: "Read what a restore of the newest restore point would, and fail if it is unusable.")
    var checkNewest = false

    @Flag(help: "Read the whole backup, and fail if a restore point is unusable.")
    var check = false

    @Option(
        help: ArgumentHelp(
            "Restore all databases into a new folder, for \"dqlite import --all\".", valueName: "folder"),
        completion: .directory)
    var all: String?

    @Option(
        help: "A node's settings file, for its backup location. (default: DQLITE_SETTINGS_FILE)",
        completion: .file())
    var settingsFile: String?

    @Argument(help: "The name of the database.")
    var database: String?

    @Argument(help: "The file to write. It cannot be a symbolic link, a pipe, or a device.", completion: .file())
    var file: String?

    func validate() throws {
        let tasks: [Bool] = [
            self.list, self.moments, self.check, self.checkNewest, self.all != nil, self.database != nil,
        ]
        if self.find != nil, self.database == nil || self.file != nil {
            throw ValidationError("--find needs the name of a database, and no file.")
        }
        guard tasks.count(where: { $0 }) == 1, (self.database == nil) == (self.file ?? self.find == nil) else {
            throw ValidationError(
                "Specify either a database and a file, or one of --all, --list, --moments, --check-newest, and --check."
            )
        }
        let choices: [Bool] = [self.time != nil, self.backup.moment != nil, self.moments, self.check, self.checkNewest]
        guard choices.count(where: { $0 }) <= 1 else {
            throw ValidationError("Specify at most one of --time, --moment, --moments, --check-newest, and --check.")
        }
        guard self.file != "-" else {
            throw ValidationError("a database cannot go to standard output, because it is checked first; name a file")
        }
    }

    func run() async throws {
        let settings = try self.backup.settings(file: self.settingsFile)
        let line = ProgressLine("Listing the backup")
        defer { line.end() }
        if let sql = self.find, let database = self.database {
            let text: String = try await self.find(sql, in: database, of: self.backup.reader(settings, line))
            line.end()
            return try show(text)
        }
        try await cancelingOnSignals { [self] in
            let text: String
            if self.check || self.checkNewest {
                text = try await self.checkEachCluster(settings, line)
            } else {
                text = try await self.list ? self.listing(settings) : self.run(on: self.backup.reader(settings, line))
            }
            line.end()
            try show(text)
        }
    }

    private func run(on backup: DqliteBackupReader) async throws -> String {
        if self.moments {
            let rows = backup.timeline.map { moment in
                ["\(moment.number)", "\(moment.time)", moment.holeSince.map { "ends a hole since \($0)" } ?? ""]
            }
            return Terminal.table(["MOMENT", "TIME", ""], rows)
        }
        return try await self.restore(from: backup)
    }

    /// A restored or recovered cluster shares its location with its predecessor.
    private func checkEachCluster(_ settings: DqliteNodeConfiguration.ContinuousBackup, _ line: ProgressLine)
        async throws -> String
    {
        var all: [DqliteBackupReader] = try await DqliteBackupReader.all(in: settings, named: self.backup.history)
        // Two histories of one cluster are a mistake, which the reader reports.
        if Set(all.map(\.cluster)).count < all.count { all = [try await self.backup.reader(settings)] }
        var (text, problems): (String, [String]) = ("", [])
        for var backup in all {
            backup.work = line.work
            let prefix: String = all.count > 1 ? "Cluster \(Terminal.safe(backup.cluster)): " : ""
            let found: [String] = self.check ? try await backup.check() : try await backup.checkNewest()
            problems += found.map { prefix + $0 }
            let verdict: String =
                self.check ? "The backup is intact, up to" : "The newest restore point is intact, from"
            text += "\(prefix)\(verdict) \(backup.moments.last?.description ?? "").\n"
        }
        guard !problems.isEmpty else { return text }
        let shown = problems.prefix(20) + (problems.count > 20 ? ["and \(problems.count - 20) more"] : [])
        throw Refusal(
            "the backup is not intact: " + shown.joined(separator: "; ")
                + "\nMove a damaged object out of the location. A running leader then stores its databases again.")
    }

    private func restore(from backup: DqliteBackupReader) async throws -> String {
        var backup = backup
        backup.definitions = try self.backup.extensions.load()
        let moment: DqliteBackupTime
        let databases: [DqliteBackupReader.Database]
        if let name = self.database, let file = self.file {
            let restored = try await backup.restore(name, at: self.time, to: file)
            (moment, databases) = (restored.moment, [restored.database])
        } else {
            (moment, databases) = try await backup.restoreAll(at: self.time, to: self.all ?? "")
        }
        let subject =
            self.database.map(Terminal.safe) ?? "\(databases.count) database\(databases.count == 1 ? "" : "s")"
        let notes: [String] = backup.doubts(about: databases, at: moment, for: self.time)
        return (["Restored \(subject) as of \(moment)."] + notes).map { $0 + "\n" }.joined()
    }

    private func listing(_ settings: DqliteNodeConfiguration.ContinuousBackup) async throws -> String {
        let all =
            try await self.backup.moment == nil
            ? DqliteBackupReader.all(in: settings, named: self.backup.history) : [self.backup.reader(settings)]
        var sections: [String] = []
        for backup in all {
            let moments = backup.moments
            var text = "Cluster \(Terminal.safe(backup.cluster))\n  moments  \(moments.count)\n"
            text += "  oldest   \(moments[0])\n  newest   \(moments[moments.count - 1])\n"
            text += "  history  \(Terminal.safe(backup.historyName))\n"
            if let last = try await backup.lastEntry() { text += "  entry    index \(last.index), term \(last.term)\n" }
            for branch in backup.branches {
                text +=
                    "  branch   \(Terminal.safe(branch.historyName)), up to \(branch.moments.last?.description ?? "")\n"
            }
            for gap in backup.gaps { text += "  missing  after \(gap.after), before \(gap.before)\n" }
            for (earlier, moment) in zip(backup.timeline, backup.timeline.dropFirst()) {
                if let since = moment.holeSince { text += "  hole     from \(since) to \(moment.time)\n" }
                guard moment.time < earlier.time else { continue }
                text += "  clock    goes back from \(earlier.time) to \(moment.time), at moment \(moment.number)\n"
            }
            do {
                let (moment, databases) = try await backup.databases(at: self.time)
                let rows = databases.map {
                    [
                        $0.name, "\($0.size)",
                        $0.lacksObjects ? "objects are missing" : $0.isCurrent ? "" : "not stored yet",
                    ]
                }
                text += "Databases at \(moment):\n" + Terminal.table(["NAME", "BYTES", ""], rows)
            } catch let error as DqliteNodeError {
                text += "Cannot list its databases: \(Terminal.safe(error.message))\n"
            }
            sections.append(text)
        }
        return sections.joined(separator: "\n")
    }
}
