import DqliteClient
import DqliteProtocol

/// The content of the console's page, from the same tables and sentences that the commands print.
struct ConsolePage {
    /// The most rows of sessions, statements, and transfers.
    private static let maximumRows = 10

    private var parts: [HTML] = []

    var html: HTML { "\(self.parts)" }

    init(failure: String) { self.addFailure(failure) }

    init(_ watch: ClusterWatch) {
        guard let status = watch.status else {
            self.addFailure(watch.problem ?? "")
            self.addPlots(of: watch.samples)
            return
        }
        let warnings: [String] = Self.warnings(of: status, watch.sessions)
        let (title, tone): (String, Listing.Tone) =
            status.leader == nil
            ? ("The cluster has no leader", .bad)
            : warnings.isEmpty ? ("The cluster is healthy", .good) : ("The cluster needs attention", .notice)
        self.addHeading(title, tone, [status.summary])
        self.add(notes: status.identity)
        if !warnings.isEmpty {
            self.parts.append(#"<h2>Warnings</h2><ul id="warnings">\#(warnings.map { "<li>\(text: $0)</li>" })</ul>"#)
        }
        self.add("Members", status.memberListing)
        self.add("Transfers", Self.transfers(of: status))
        self.addPlots(of: watch.samples)
        self.addActivity(of: watch)
        self.add("Databases", status.databaseListing, ifEmpty: status.leader == nil ? "Not known." : "None yet.")
        self.parts.append("<h2>Backup</h2>")
        self.add(notes: status.continuousBackup == nil ? ["There is no continuous backup."] : status.backupSpan)
    }

    // MARK: Sections

    /// The notes of the status, with a remedy for those that have none.
    private static func warnings(of status: DqliteClusterStatus, _ sessions: DqliteSessionList) -> [String] {
        let remedies: [(DqliteClusterStatus.Health, String)] = [
            (.down, "Start that node, or replace it."), (.joining, "It continues by itself."),
            (.lagging, "If this lasts, check its disk and the network to it."),
            (.disconnected, "Check that the nodes reach each other."),
            (.failing, "Its log and docs/recovery.md have the steps."),
        ]
        let notes: [String] = status.memberNotes { member in remedies.first { $0.0 == member.health }?.1 }
        let backup: [String] = status.backupProblems.map { $0 + " Check its storage, and see docs/backups.md." }
        return notes + backup + sessions.stallNotes
    }

    private static func transfers(of status: DqliteClusterStatus) -> Listing {
        var rows: [[String]] = []
        for member in status.members {
            if let transfer = member.transfer { rows.append([member.address, "receives its data", "\(transfer)"]) }
            if let scan = member.verification { rows.append([member.address, "verifies its files", "\(scan)"]) }
            for (name, write) in member.largeWrites.sorted(by: { $0.key < $1.key }).prefix(self.maximumRows) {
                rows.append([member.address, "replicates a write to \(name)", "\(write)"])
            }
        }
        return Listing(header: ["MEMBER", "WORK", "PROGRESS"], rows: rows)
    }

    private mutating func addPlots(of samples: [ClusterWatch.Sample]) {
        func time(_ seconds: Double) -> String { ClusterCosts.time(UInt64(seconds * 1e9)) }
        let plots: [Plot] = [
            Plot(title: "Writes per second", figure: \.writes), Plot(title: "Reads per second", figure: \.reads),
            Plot(title: "Elections", figure: \.elections, isCount: true),
            Plot(title: "Mean time of a commit", figure: \.commitTime, text: time),
            Plot(title: "Mean time of a statement", figure: \.statementTime, text: time),
            Plot(title: "Highest lag, in entries", figure: \.lag),
        ]
        self.parts.append(
            #"<h2>The last 15 minutes</h2><div class="plots">\#(plots.map { $0.html(of: samples) })</div>"#)
    }

    private mutating func addActivity(of watch: ClusterWatch) {
        if let problem = watch.problem {
            self.parts.append("<h2>Write locks and statements</h2>")
            return self.add(notes: ["They are not known: \(problem)."])
        }
        let sessions: [DqliteSessionList.Session] = watch.sessions.sessions
        let holders = sessions.filter(\.holdsWriteLock).sorted { $0.lockAge ?? .zero > $1.lockAge ?? .zero }
        let shown = Array(holders.prefix(Self.maximumRows))
        let columns: [String] = ["DATABASE", "WRITE LOCK", "ID", "CLIENT", "STATE", "STATEMENT"]
        self.add(
            "Write locks", DqliteSessionList.listing(of: shown).selecting(columns), ifEmpty: "No session holds one.")
        if holders.count > shown.count { self.add(notes: ["Further holders: \(holders.count - shown.count)"]) }
        if case let waiting = sessions.count(where: \.awaitsWriteLock), waiting > 0 {
            self.add(notes: ["Sessions that wait for a lock: \(waiting)"])
        }
        let costly = Array(watch.costs.ranked(by: .time).prefix(Self.maximumRows))
        self.add("Costly statements", ClusterCosts.listing(of: costly, ofDatabases: false), ifEmpty: "None has run.")
        self.add(notes: watch.costs.notes(omitted: 0))
    }

    // MARK: Markup

    private mutating func addHeading(_ title: String, _ tone: Listing.Tone, _ lines: [String]) {
        self.parts.append(#"<h1 class="\#(text: "\(tone)")">\#(text: title)</h1>"#)
        self.parts += lines.map { "<p>\(text: $0)</p>" }
    }

    private mutating func addFailure(_ text: String) {
        self.addHeading("The state of the cluster is not known", .bad, text.split(separator: "\n").map(String.init))
    }

    private mutating func add(notes: [String]) { self.parts += notes.map { #"<p class="soft">\#(text: $0)</p>"# } }

    /// - Parameter note: The text in place of an empty table. Without it, the whole section is left out.
    private mutating func add(_ title: String, _ listing: Listing, ifEmpty note: String? = nil) {
        if listing.rows.isEmpty, note == nil { return }
        self.parts.append("<h2>\(text: title)</h2>")
        guard !listing.rows.isEmpty else { return self.add(notes: [note ?? ""]) }
        let header: [HTML] = listing.header.map { "<th>\(text: $0)</th>" }
        let rows: [HTML] = listing.rows.enumerated().map { row, texts in
            let cells: [HTML] = texts.enumerated().map { column, text in
                let look: String = listing.tone(row, column).map { "\($0)" } ?? (text.count > 40 ? "long" : "")
                return #"<td class="\#(text: look)">\#(text: text)</td>"#
            }
            return "<tr>\(cells)</tr>"
        }
        let id: String = title.lowercased().filter(\.isLetter)
        self.parts.append(#"<div class="table" id="\#(text: id)"><table><tr>\#(header)</tr>\#(rows)</table></div>"#)
    }
}
