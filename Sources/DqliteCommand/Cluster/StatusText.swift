import DqliteClient

#if canImport(FoundationEssentials)
    import FoundationEssentials
#else
    import Foundation
#endif

/// The output of `dqlite status` for people.
extension DqliteClusterStatus {
    /// The most databases that the text names.
    private static let listedDatabases = 8

    /// - Parameter isTerminal: Whether the text must fit the screen. Scripts need each member and each sentence in one
    ///   line.
    func text(notes: [String], isTerminal: Bool) -> String {
        var text = self.memberListing.text(isTerminal: isTerminal) + "\n"
        if !self.databases.isEmpty { text += self.databaseListing.text(isTerminal: isTerminal) + "\n" }
        let names = isTerminal && !self.databases.isEmpty ? [] : ["Databases: \(self.databaseNames)"]
        let lines = [
            self.identity, self.memberNotes(), self.backupSpan, self.backupProblems, notes, names, [self.summary],
        ].joined().map(
            Terminal.safe)
        return text + lines.flatMap { isTerminal ? Terminal.wrapped($0) : [$0] }.map { $0 + "\n" }.joined()
    }

    var memberListing: Listing {
        let hasBackups = self.members.contains { $0.backupAge != nil }
        let header =
            ["ID", "ADDRESS", "ROLE", "HEALTH", "LAG", "CONTACT", "VERSION", "DISK FREE"]
            + (hasBackups ? ["BACKUP"] : [])
        let rows = self.members.map { member in
            let cells: [String?] = [
                "\(member.id)", member.address, self.role(of: member), "\(member.health)", member.lag.map { "\($0)" },
                member.lastContact.map(Self.age), member.version, member.freeDiskSpace.map(Self.size),
            ]
            return (cells + (hasBackups ? [member.backupAge.map(Self.age)] : [])).map { $0 ?? "-" }
        }
        return Listing(header: header, rows: rows, key: 1) { row, column in
            guard header[column] == "HEALTH" else { return nil }
            let health: Health = self.members[row].health
            return health == .healthy ? .good : [.lagging, .joining].contains(health) ? .notice : .bad
        }
    }

    var databaseListing: Listing { Self.listing(of: self.largestDatabases) }

    static func listing(of databases: [Database]) -> Listing {
        let rows = databases.map { [$0.name, $0.size.map(Self.size) ?? "-", $0.freeSize.map(Self.size) ?? "-"] }
        return Listing(header: ["DATABASE", "SIZE", "IN FREE PAGES"], rows: rows)
    }

    /// The largest databases, and one entry with the sums of the others.
    private var largestDatabases: [Database] {
        let sorted = self.databases.sorted { ($0.size ?? 0) > ($1.size ?? 0) }
        let others = sorted.dropFirst(Self.listedDatabases)
        guard others.count > 1, var rest = others.first else { return sorted }
        rest.name = "(\(others.count) more)"
        if rest.size != nil {
            rest.size = others.compactMap(\.size).reduce(0, &+)
            rest.freeSize = others.compactMap(\.freeSize).reduce(0, &+)
        }
        return sorted.prefix(Self.listedDatabases) + [rest]
    }

    private var databaseNames: String {
        // A node lists no databases until it has applied its log.
        if self.databases.isEmpty { return self.leader == nil ? "not known" : "none" }
        let names = self.databases.prefix(Self.listedDatabases).map(\.name).joined(separator: ", ")
        let others = self.databases.count - Self.listedDatabases
        return others > 0 ? names + ", and \(others) more" : names
    }

    var identity: [String] {
        let versions = Set(self.members.compactMap(\.sqliteVersion)).sorted().joined(separator: " and ")
        return self.clusterID.map { ["Cluster: \($0), with SQLite \(versions)"] } ?? []
    }

    /// - Parameter remedy: Returns a sentence to add to the problem of a member.
    func memberNotes(remedy: (Member) -> String? = { _ in nil }) -> [String] {
        var lines: [String] = []
        for member in self.members {
            if let problem = member.problem {
                lines.append(
                    "\(member.address) is \(member.health): \(problem)." + (remedy(member).map { " " + $0 } ?? ""))
            }
            if let warning = member.securityWarning { lines.append("\(member.address) warns: \(warning).") }
            lines += (member.warnings + member.definitionWarnings).map { "\(member.address) warns: \($0)." }
            if let mode = member.tlsMode, mode != "require" {
                lines.append("\(member.address) still accepts plain text (--tls-mode \(mode)).")
            }
            if let error = member.backupError {
                lines.append("\(member.address) has failed to save a backup: \(error).")
            }
        }
        for node in self.unjoinedNodes {
            lines.append(
                self.waitingNodes.contains(node)
                    ? "\(node) waits for its turn to join."
                    : "\(node) responds, but is not a member of the cluster; its log says why.")
        }
        return lines + self.removedNodes.map { "\($0) was removed from the cluster; use the addresses of the members." }
    }

    var backupSpan: [String] {
        guard let backup = self.continuousBackup else { return [] }
        var state = "Continuous backup: \(backup.location)"
        if let stored = backup.storedMilliseconds {
            state += ", stored up to " + Self.time(stored)
        } else if backup.lag != nil || backup.isBehind {
            state += ", no restore point is known"
        }
        if let lag = backup.lag.map(Self.length) ?? (backup.isBehind ? "unknown" : nil) { state += ", lag \(lag)" }
        var lines: [String] = [state]
        if let oldest = backup.oldestMilliseconds { lines.append("Oldest restore point: " + Self.time(oldest)) }
        return lines
    }

    var backupProblems: [String] {
        guard let backup = self.continuousBackup else { return [] }
        if let error = backup.error {
            return ["The continuous backup \(backup.isBehind ? "is behind" : "has a problem"): \(error)."]
        }
        return backup.isBehind ? ["The continuous backup is behind."] : []
    }

    private static func time(_ milliseconds: UInt64) -> String {
        Date(timeIntervalSince1970: Double(min(milliseconds / 1000, 1 << 37))).ISO8601Format()
    }

    func role(of member: Member) -> String { member.id == self.leader ? "leader" : member.role.rawValue }

    private static func age(_ duration: Duration) -> String { self.length(duration) + " ago" }

    private static func length(_ duration: Duration) -> String {
        let units: [(Duration, String)] = [
            (.seconds(86400), "days"), (.seconds(3600), "h"), (.seconds(60), "min"), (.seconds(1), "s"),
        ]
        let (unit, name) = units.first { duration >= $0.0 * 2 } ?? (.milliseconds(1), "ms")
        return "\(Int(duration / unit)) \(name)"
    }

    static func size(_ bytes: UInt64) -> String {
        let units = [(40, "TiB"), (30, "GiB"), (20, "MiB")]
        let (shift, name) = units.first { bytes >> $0.0 > 0 } ?? (10, "KiB")
        return "\((Double(bytes) / Double(1 << shift) * 10).rounded() / 10) \(name)"
    }
}
