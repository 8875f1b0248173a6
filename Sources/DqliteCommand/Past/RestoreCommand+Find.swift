import DqliteNode

/// `dqlite restore --find`, which searches for the last restore point at which a query was true.
extension RestoreCommand {
    /// Returns the text of the result.
    func find(_ sql: String, in database: String, of backup: DqliteBackupReader) async throws -> String {
        var backup: DqliteBackupReader = backup
        backup.definitions = try self.backup.extensions.load()
        let folder = try PrivateFolder()
        defer { folder.remove() }
        let search = try await BackupSearch(for: sql, in: database, of: backup, from: self.time, folder: folder.path)
        let method =
            "The search has tested \(search.testedCount) of \(backup.moments.count) restore points, and assumes one "
            + "change."
        guard let found = search.lastTrue else {
            let cause: String =
                search.hasRun
                ? " If the query was true only briefly, begin shortly after that with --time."
                : " None of them has the database with all tables of the query."
            let oldest: String = search.firstFalse.map { ", back to \($0.time)" } ?? ""
            throw Refusal("the query is false at each tested restore point\(oldest). \(method)\(cause)")
        }
        var lines: [String] = ["The query was last true at restore point \(found.number), from \(found.time)."]
        if let next = search.firstFalse {
            lines.append("It is false at restore point \(next.number), from \(next.time).")
            if next.number != found.number + 1 || next.holeSince != nil {
                lines.append("The backup has a gap, so it has changed at some time from \(found.time) to \(next.time).")
            }
            lines.append(method)
        } else if found == search.start {
            lines.append("The search has begun there, so it has found no change.")
        } else {
            lines.append("The backup has a gap from there to \(search.start.time), in which it may have changed.")
        }
        lines += [
            "To restore the database to a file, run:", "  " + self.command(restoring: database, at: found.number),
        ]
        return lines.map { Terminal.safe($0) + "\n" }.joined()
    }

    private func command(restoring database: String, at moment: UInt64) -> String {
        let options: [(String, String?)] =
            [("from", self.backup.from), ("settings-file", self.settingsFile), ("history", self.backup.history)]
            + self.backup.settingValues + [("moment", "\(moment)")]
        let words: [String] = options.flatMap { name, value in value.map { ["--" + name, $0] } ?? [] }
        return (["dqlite", "restore"] + words + (database.hasPrefix("-") ? ["--"] : []) + [database, "restored.db"])
            .map { word in
                if word.wholeMatch(of: #/[A-Za-z0-9_.:\/=@,+-]+/#.matchingSemantics(.unicodeScalar)) != nil {
                    return word
                }
                return "'" + word.unicodeScalars.map { $0 == "'" ? #"'\''"# : String($0) }.joined() + "'"
            }.joined(separator: " ")
    }
}
