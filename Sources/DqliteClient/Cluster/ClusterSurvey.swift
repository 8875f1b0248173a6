import DqliteMembership
import DqliteProtocol

/// The responses of nodes to a request for their reports, and the status that follows from them.
struct ClusterSurvey: Sendable {
    /// The response from one address.
    struct Answer: Sendable {
        var address: DqliteAddress
        var report: NodeReport
        /// Whether the caller has named the address, rather than a member.
        var isGiven = false

        /// The IDs of the voters for which the node waits.
        var awaited: Set<UInt64> { Set(self.report.members.filter(\.awaited).map(\.serverID)) }

        func isFrom(_ member: MemberReport, in cluster: UInt64) -> Bool {
            let number = self.report.clusterNumber
            // A node with a damaged identity does not know its ID.
            let isNameless = self.report.waiting && self.report.serverID == 0
            let isSame =
                isNameless ? self.address == DqliteAddress(member.address) : self.report.serverID == member.serverID
            return isSame && (number == cluster || number == 0 || cluster == 0)
        }
    }

    /// The lag above which a member is not healthy, in entries.
    private static let tolerableLag: UInt64 = 1000
    /// The silence after which a member that responds to the caller counts as cut off from the leader.
    private static let tolerableSilence = Duration.seconds(3)

    var answers: [Answer] = []
    /// Why the other addresses have given no answer.
    var failures: [DqliteAddress: String] = [:]
    /// Whether a node has rejected the caller, which lacks the permission.
    var isDenied = false
    /// How much earlier than the leader's report the last attempt to reach a member has failed.
    var sinceFailures = Duration.zero

    /// The answer of the leader, or otherwise that of the node with the newest data. If the addresses belong to several
    /// clusters, the first one counts.
    var best: Answer? {
        let known = self.answers.filter { !$0.report.members.isEmpty }
        let cluster = known.first?.report.clusterNumber
        func rank(_ report: NodeReport) -> (Int, UInt64, UInt64) {
            (report.serving ? 1 : 0, report.serving ? report.term : 0, report.commitIndex)
        }
        return known.filter { $0.report.clusterNumber == cluster }.max { rank($0.report) < rank($1.report) }
    }

    /// Two addresses whose nodes belong to different clusters, or `nil` if there are none.
    var conflict: (DqliteAddress, DqliteAddress)? {
        let known = self.answers.filter { !$0.report.members.isEmpty }
        return known.first { $0.report.clusterNumber != known[0].report.clusterNumber }
            .map { (known[0].address, $0.address) }
    }

    /// The members, and then the awaited voters that ``best`` lacks, for example because they were removed since.
    private var membersAndAwaited: [MemberReport] {
        var members: [MemberReport] = self.best?.report.members ?? []
        for voter in self.answers.flatMap(\.report.members) where voter.awaited {
            if !members.contains(where: { $0.serverID == voter.serverID }) { members.append(voter) }
        }
        return members
    }

    /// The voters for which any node waits.
    var awaitedVoters: [DqliteClusterStatus.Member] {
        guard let best = self.best?.report else { return [] }
        let awaited = Set(self.answers.flatMap(\.awaited))
        return self.membersAndAwaited.filter { awaited.contains($0.serverID) }.map { self.member($0, best) }
    }

    /// The answers of the voters whose directories have got new IDs, if too few others are left for an election.
    var strandedVoters: [Answer] {
        let seats: [MemberReport] = self.best?.report.members.filter { $0.role == .voter || $0.awaitsVote } ?? []
        let renewed: [Answer] = seats.compactMap(self.answer).filter(\.report.renewed)
        let voters: [MemberReport] = seats.filter { $0.role == .voter }
        // A voter that is down may still have its vote.
        let valid: Int = voters.count { voter in
            self.answer(of: voter).map { !$0.report.renewed && !$0.report.waiting && !$0.report.members.isEmpty }
                ?? true
        }
        return valid > voters.count / 2 ? [] : renewed
    }

    /// The members that run, but are no voters in their own configurations, or have none. Other nodes may not have
    /// learned of that.
    var membersWithoutVote: Set<UInt64> {
        let members: [MemberReport] = self.membersAndAwaited.filter { member in
            guard let report = self.answer(of: member)?.report, !report.waiting else { return false }
            return !report.members.contains { $0.serverID == member.serverID && $0.role == .voter }
        }
        return Set(members.map(\.serverID))
    }

    /// The addresses of the members and awaited voters that have not been asked yet.
    var unasked: [DqliteAddress] {
        self.membersAndAwaited.filter { self.answer(of: $0) == nil }
            .compactMap { DqliteAddress($0.address) }
            .filter { address in self.failures[address] == nil && !self.answers.contains { $0.address == address } }
    }

    /// Whether the leader has recently heard from a member that does not respond to the caller. Either the member has
    /// just failed, or only the caller cannot reach it.
    var isAmbiguous: Bool {
        self.best?.report.members.contains { member in
            member.follows && member.silence < Self.tolerableSilence && self.answer(of: member) == nil
        } ?? false
    }

    /// Returns the answer of a member. A forwarded port can lead to it, and another node can have taken its address.
    private func answer(of member: MemberReport) -> Answer? {
        let cluster = self.best?.report.clusterNumber ?? 0
        return self.answers.first { $0.isFrom(member, in: cluster) }
    }

    /// The status, or `nil` if no node knows a cluster.
    var status: DqliteClusterStatus? {
        guard let best = self.best else { return nil }
        var status = DqliteClusterStatus()
        if best.report.serving {
            status.leader = best.report.serverID
            status.leaderAddress = best.address
        }
        if best.report.clusterVersion > 0 { status.version = Int(clamping: best.report.clusterVersion) }
        let definitions = Set(best.report.definitions.map(\.title))
        status.databases = best.report.databases.map { report in
            var database = DqliteClusterStatus.Database(name: report.name, fileSize: report.fileSize)
            if report.size > 0 {
                database.size = report.size
                database.freeSize = report.freeSize
            }
            database.missingDefinitions = report.definitions.map(\.title).filter { !definitions.contains($0) }
            return database
        }
        status.continuousBackup = self.continuousBackup(best.report)
        // The leader may have added such a node again.
        let members = best.report.serving ? best.report.members.map(\.serverID) : []
        status.removedNodes = self.answers.filter { $0.report.removed && !members.contains($0.report.serverID) }
            .map(\.address.description)
        if best.report.serving {
            status.unjoinedNodes = self.answers.filter { answer in
                answer.isGiven && !answer.report.removed
                    && !best.report.members.contains { answer.isFrom($0, in: best.report.clusterNumber) }
            }.map(\.address.description)
        }
        status.members = best.report.members.map { self.member($0, best.report) }
        if status.members.contains(where: { $0.transfer != nil }) {
            let joining: [String] = self.answers.filter(\.report.joining).map(\.address.description)
            status.waitingNodes = status.unjoinedNodes.filter(joining.contains)
        }
        let reports = best.report.members.map { self.answer(of: $0)?.report }
        let differences = DefinitionDifferences(
            of: reports.compactMap { $0 }.filter { !$0.waiting }, best.report.databases)
        for case (let position, let report?) in reports.enumerated() where !report.waiting {
            status.members[position].warnings = report.warnings + Self.differences(of: report, from: best.report)
            status.members[position].lacksPermissions =
                report.hasPermissions == false && best.report.hasPermissions == true
            status.members[position].definitionWarnings = differences.warnings(about: report)
        }
        for (position, member) in best.report.members.enumerated() {
            if let warning = self.moveWarning(about: member, best.report) {
                status.members[position].warnings.append(warning)
            }
        }
        status.clusterID = reports.compactMap { $0?.clusterID }.first { !$0.isEmpty }
        status.summary = status.leader == nil ? self.summaryWithoutLeader(status) : Self.summary(status)
        return status
    }

    /// Returns a warning if members list a node at another address than its own, because they would still accept the
    /// vote of a directory that it has left behind (rule 83).
    private func moveWarning(about node: MemberReport, _ best: NodeReport) -> String? {
        let named: String = self.answer(of: node)?.report.address ?? ""
        let address: String = named.isEmpty ? node.address : named
        // A spare receives no configuration.
        let unaware: [String] = best.members.filter { member in
            guard member.role != .spare, let report = self.answer(of: member)?.report else { return false }
            return report.members.contains { $0.serverID == node.serverID && ![address, ""].contains($0.address) }
        }.map(\.address)
        guard !unaware.isEmpty else { return nil }
        return "its address \(address) is not recorded yet on \(unaware.joined(separator: " and ")); if it has left "
            + "another machine, keep that one off"
    }

    /// Returns the differences between two nodes that would otherwise show only after a failover.
    private static func differences(of report: NodeReport, from best: NodeReport) -> [String] {
        var warnings: [String] = []
        if !report.sqliteVersion.isEmpty, !best.sqliteVersion.isEmpty, report.sqliteVersion != best.sqliteVersion {
            warnings.append(
                "it has SQLite \(report.sqliteVersion), but \(best.address) has \(best.sqliteVersion); change no "
                    + #"schema until all have the same, and see "Upgrade SQLite" in docs/upgrading.md"#)
        }
        if best.continuousBackup != nil, report.continuousBackup == nil {
            warnings.append("it would store no continuous backup as the leader; give all nodes the same --backup-to")
        }
        for own in report.leaderSettings {
            guard let other = best.leaderSettings.first(where: { $0.name == own.name }), other != own else { continue }
            warnings.append(
                "it has --\(own.name) \(own.text), but \(best.address) has \(other.text); give all nodes the same")
        }
        for own in report.accessSettings {
            guard let other = best.accessSettings.first(where: { $0.name == own.name }), other != own else { continue }
            let difference: String =
                switch (own.text, other.text) {
                case ("", _): "it has no --\(own.name), but \(best.address) has"
                case (_, ""): "it has --\(own.name), but \(best.address) has none"
                default: "its --\(own.name) differs from that of \(best.address)"
                }
            warnings.append("\(difference), so they do not admit the same clients; give all nodes the same")
        }
        return warnings
    }

    private func continuousBackup(_ best: NodeReport) -> DqliteClusterStatus.ContinuousBackup? {
        let others = best.members.compactMap { self.answer(of: $0)?.report.continuousBackup }
        guard let report = best.continuousBackup ?? others.first else { return nil }
        var backup = DqliteClusterStatus.ContinuousBackup(location: report.location)
        guard best.serving else { return backup }
        guard best.continuousBackup != nil else {
            backup.error = "the leader has no storage for it; give all nodes the same --backup-to"
            return backup
        }
        backup.lag = .milliseconds(report.lagMilliseconds)
        backup.isBehind = report.behind
        if report.storedMilliseconds > 0 { backup.storedMilliseconds = report.storedMilliseconds }
        if report.oldestMilliseconds > 0 { backup.oldestMilliseconds = report.oldestMilliseconds }
        // Without a stored moment, the leader counts only from its election.
        if report.storedMilliseconds == 0, report.behind { backup.lag = nil }
        if !report.error.isEmpty { backup.error = report.error }
        return backup
    }

    private func member(_ view: MemberReport, _ best: NodeReport) -> DqliteClusterStatus.Member {
        var member = DqliteClusterStatus.Member(
            id: view.serverID, address: view.address, role: DqliteRole(view.role) ?? .spare,
            isAutomatic: view.automatic, awaitsVote: view.awaitsVote)
        let answer = self.answer(of: view)
        if view.follows {
            member.lag = view.lag(with: answer?.report)
            member.lastContact = view.silence
        }
        if best.serving, best.serverID == member.id { member.lag = 0 }
        member.missingEntries = member.lag.map { _ in view.lag }
        if let report = answer?.report {
            member.version = report.programVersion
            member.failureDomain = report.failureDomain
            member.weight = report.weight
            for work in report.work {
                if work.kind == .snapshot { member.transfer = WorkMeasure(work) }
                if work.kind == .verification { member.verification = WorkMeasure(work) }
                if work.kind == .largeWrite { member.largeWrites[work.database] = WorkMeasure(work) }
            }
            if !report.sqliteVersion.isEmpty { member.sqliteVersion = report.sqliteVersion }
            if report.diskSize > 0 {
                member.freeDiskSpace = report.diskFree
                member.diskSize = report.diskSize
            }
            if !report.tlsMode.isEmpty {
                member.tlsMode = report.tlsMode
                member.certificateExpiry = report.certificateExpiry
            }
            if !report.securityWarning.isEmpty { member.securityWarning = report.securityWarning }
            if !report.backupError.isEmpty { member.backupError = report.backupError }
            if report.backupAgeMilliseconds > 0 { member.backupAge = .milliseconds(report.backupAgeMilliseconds) }
        }
        if let (health, problem) = self.problem(of: view, answer?.report, best) {
            member.health = health
            member.problem = problem
        }
        return member
    }

    /// - Parameter own: The member's report about itself.
    private func problem(
        of view: MemberReport, _ own: NodeReport?, _ best: NodeReport
    ) -> (DqliteClusterStatus.Health, String)? {
        if own == nil, !view.follows || view.silence >= self.sinceFailures {
            guard let address = DqliteAddress(view.address) else { return (.down, "its address is not valid") }
            return (.down, self.failures[address] ?? "another node has its address")
        }
        if let own, !own.problem.isEmpty { return (.failing, own.problem) }
        if let own, let transfer = own.work.first(where: { $0.kind == .snapshot }).map(WorkMeasure.init) {
            let step = transfer.done < transfer.total ? "it has received \(transfer)" : "it is installing its data"
            return (own.members.isEmpty || view.role == .spare ? .joining : .lagging, step)
        }
        if view.role == .spare {
            if view.follows, view.needsSnapshot { return (.joining, "it needs a snapshot") }
            guard own?.joining == true, best.serving else { return nil }
            return (.joining, view.follows ? "it is catching up" : "it waits for its turn")
        }
        if view.follows, view.silence > Self.tolerableSilence {
            let reason = view.connectionError.isEmpty ? "" : ": " + view.connectionError
            return (.disconnected, "the leader gets no response from it" + reason)
        }
        if view.damaged { return (.failing, "its data is damaged or lost") }
        if own?.members.isEmpty == true { return (best.serving ? .lagging : .failing, "it has no data") }
        if view.needsSnapshot { return (.lagging, "it needs a snapshot") }
        if Stall.isFault(after: .milliseconds(view.stallMilliseconds)) {
            let time = "\(view.stallMilliseconds / 1000) s"
            return (.lagging, "it has stored no committed entry for \(time); check its disk and the network to it")
        }
        if view.lag > Self.tolerableLag { return (.lagging, "it lacks \(view.lag) entries") }
        let lag: UInt64 = view.lag(with: own)
        if lag > Self.tolerableLag, own?.serving != true { return (.lagging, "it has \(lag) entries to apply") }
        if view.awaitsVote { return (.lagging, "it gets its vote when it has caught up") }
        // Without the leader's report, only the member itself can say whether it has contact.
        let isUnconfirmed = !view.follows && own?.leaderID == 0 && (view.role == .voter || !best.serving)
        return isUnconfirmed ? (.disconnected, "it knows no leader") : nil
    }

    private static func summary(_ status: DqliteClusterStatus) -> String {
        let count = status.tolerableFailures
        let ill = status.members.filter { $0.hasSeat && $0.health != .healthy }
        var sentence = "The cluster survives the loss of \(count) more \(count == 1 ? "node" : "nodes")."
        if count == 0 { sentence = "The cluster does not survive the loss of another node." }
        let down = ill.filter { $0.health == .down }.map(\.address)
        if !down.isEmpty { return sentence + " Start or replace \(down.joined(separator: " and "))." }
        if status.members.contains(where: { $0.health == .joining }) { return sentence + " A member is joining." }
        return count == 0 && ill.isEmpty ? sentence + " That takes three voters." : sentence
    }

    private func summaryWithoutLeader(_ status: DqliteClusterStatus) -> String {
        let voters = status.members.filter { $0.role == .voter }
        let down = voters.filter { $0.health == .down }
        if let leader = down.first(where: { member in self.answers.contains { $0.report.leaderID == member.id } }) {
            return "The leader at \(leader.address) does not respond. If it has failed, the others notice that within "
                + "seconds. Otherwise, use an address at which it can be reached from here."
        }
        if let answer = self.answers.first(where: { $0.report.members.contains(where: \.awaited) }) {
            return "The cluster has no leader. The node at \(answer.address) says that \(answer.report.problem)."
        }
        if case let stranded = self.strandedVoters, !stranded.isEmpty {
            let names: String = stranded.map(\.address.description).joined(separator: " and ")
            let start: String = down.isEmpty ? "" : " start \(down.map(\.address).joined(separator: " and ")),"
            return
                "The cluster has no leader, because too few voters have their vote. A start with --restored has taken "
                + #"it from \#(names). Remove that setting,\#(start) and run "dqlite resume". The cluster then "#
                + "continues with the newest log, and loses nothing unless a data directory was restored."
        }
        func failing(_ kind: ProblemKind) -> String? {
            let members = (self.best?.report.members ?? []).filter {
                $0.role == .voter && self.answer(of: $0)?.report.kindOfProblem == kind
            }
            return members.isEmpty ? nil : members.map(\.address).joined(separator: " and ")
        }
        // These voters still vote and have all their data, so they need no recovery.
        let manual = #"See "A disk is full" in docs/recovery.md."#
        if let full = failing(.noSpace) {
            return "The cluster serves no clients. Free some disk space on \(full). \(manual)"
        }
        if let stuck = failing(.stuck) {
            return "The cluster serves no clients. Free disk space or memory on \(stuck), and delete no data of a "
                + "node. \(manual)"
        }
        let able = voters.count { $0.health != .down && $0.health != .failing }
        let missing = voters.count / 2 + 1 - able
        guard missing > 0 else {
            return "The cluster has no leader, although a majority of the voters responds. If this lasts longer than "
                + "an election, check that the nodes reach each other, and read their logs."
        }
        let start = "The cluster has no leader, because only \(able) of its \(voters.count) voters can vote. "
        guard down.count >= missing else { return start + #"See "A majority is lost" in docs/recovery.md."# }
        return start + "Start \(missing) of these: \(down.map(\.address).joined(separator: ", ")). "
            + #"If they are lost forever, see "A majority is lost" in docs/recovery.md."#
    }
}

extension MemberReport {
    fileprivate var silence: Duration { .milliseconds(self.silenceMilliseconds) }

    /// Returns the number of entries that the member lacks, or has not applied according to its own report.
    fileprivate func lag(with own: NodeReport?) -> UInt64 {
        self.lag &+ (own.map { $0.commitIndex - min($0.commitIndex, $0.appliedIndex) } ?? 0)
    }
}

extension NodeReport {
    /// Whether the node has a list of permissions, or `nil` if its release does not say.
    fileprivate var hasPermissions: Bool? {
        self.accessSettings.first { $0.name == "permissions" }.map { !$0.text.isEmpty }
    }
}
