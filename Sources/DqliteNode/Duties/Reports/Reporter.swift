import DqliteEngine
import DqliteFiles
import DqliteLog
import DqliteMembership
import DqliteProtocol
import DqliteRaft
import NIOCore
import Synchronization

/// The one status of a node, from which its metrics, its warnings, and `dqlite status` come.
struct Reporter: Sendable {
    let member: Membership
    let data: LocalData
    let backup: BackupKeeper
    let schedule: BackupSchedule
    let definitions: LoadedDefinitions
    let security: NodeSecurity?
    let leaderSettings: [LeaderSetting]
    /// The warning about a setting that should have been removed, or `nil` if there is none.
    let settingWarning: String?
    let founders: Founders?
    let snapshots: Snapshots
    let scan: FileScan
    let largeWrites: LargeWriteLog
    /// Until when a node is not ready without a recorded address. The leader never records one that it cannot reach,
    /// and such a node works at its former address.
    private let addressDeadline = ContinuousClock.now + .seconds(60)

    /// - Parameters:
    ///   - countsFreePages: Whether the report has the free pages of the databases, which no metric needs.
    ///   - isBrief: Whether it has no databases at all.
    func report(countsFreePages: Bool, isBrief: Bool = false) async throws -> NodeReport {
        let partial = try await self.member.reportOfRaft()
        return try await blocking {
            var report = partial
            if !report.serving { self.member.state.current.removal?.describe(in: &report) }
            if report.problem.isEmpty { report.problem = self.data.engines.engine?.damage.values.min() ?? "" }
            if report.problem.isEmpty, self.data.directory.isRepairing {
                report.problem = "it is replacing damaged files"
            }
            if report.problem.isEmpty, let name = self.data.engines.engine?.failingCheckpoint {
                report.setProblem("it cannot write a checkpoint of the database \(name.debugDescription)", .stuck)
            }
            report.describeMachine(of: self.data.directory.path)
            report.warnings = [self.member.greeter.copyWarning, self.backup.warning, self.settingWarning].compactMap(
                \.self)
            if report.serving { report.warnings += self.moveWarnings }
            self.describeWork(in: &report)
            self.compareWithList(&report)
            self.addForeignCallers(to: &report)
            report.leaderSettings = self.leaderSettings
            report.accessSettings = NodeSecurity.accessSettings(of: self.security)
            report.continuousBackup = self.backup.report()
            report.backupAgeMilliseconds = self.schedule.lastAge.map { max(1, $0.wholeMilliseconds) } ?? 0
            report.backupError = self.schedule.lastError ?? ""
            self.security?.describe(in: &report)
            report.definitions = try self.definitions.get().record.list
            report.logSize = UInt64(self.data.log.status.size)
            if isBrief { return report }
            report.databases = (try? self.data.engines.engine?.databaseReports(countsFreePages: countsFreePages)) ?? []
            return report
        }
    }

    private func describeWork(in report: inout NodeReport) {
        report.work = [self.snapshots.report, self.scan.report].compactMap(\.self) + self.largeWrites.reports
        let own: MemberReport? = report.members.first { $0.serverID == report.serverID }
        report.joining = own?.role ?? .spare == .spare && (try? self.data.directory.identity())?.joining == true
        guard let (count, time) = self.data.engines.engine?.commitTimes else { return }
        report.commits = count
        report.commitNanoseconds = UInt64(truncatingIfNeeded: time.attoseconds / 1_000_000_000)
    }

    /// Adds the differences between the cluster and this node's list of members. They are warnings too, because the
    /// commands show those.
    private func compareWithList(_ report: inout NodeReport) {
        guard let founders else { return }
        // A node that joins does not know the members until it has the data.
        let isJoining: Bool = report.joining || report.work.contains { $0.kind == .snapshot }
        let missing = isJoining && report.members.isEmpty ? 0 : founders.missingMembers(of: self.member)
        report.missingMembers = UInt64(missing)
        if missing > 0 {
            let advice: String =
                self.snapshots.isSending
                ? "it is sending the data to another one"
                : "start the others, or if you have removed them, correct --members or --member-count"
            let count = "\(founders.copies - missing) of its \(founders.copies)"
            report.warnings.append("only \(count) configured members have the data; \(advice)")
        }
        report.foreignNodes = self.member.state.current.foreignNodes
        report.warnings += report.foreignNodes.map {
            "a node of another cluster runs at \($0), which is in its list of members; \(Greeter.advice)"
        }
    }

    private func addForeignCallers(to report: inout NodeReport) {
        for address in self.member.greeter.foreignCallers where !report.foreignNodes.contains(address) {
            report.foreignNodes.append(address)
            report.warnings.append(
                "a node of another cluster runs at \(address), and takes it for a member; \(Greeter.advice)")
        }
    }

    /// The moves that a leader has yet to record. A caller that cannot reach such a member learns of them only here.
    private var moveWarnings: [String] {
        self.member.transport.unrecordedPlaces(in: self.member.driver.view.configuration).map { place in
            "it has not recorded the move of node \(place.member) to \(place.address.printable); if this lasts, check "
                + "that it can connect to that address"
        }
    }

    /// Returns why this node is not a member that has current data, or `nil` if it is one. Takes up to a second.
    func obstacleToReadiness() async -> String? {
        if self.member.state.current.removal != nil { return "this node was removed from the cluster" }
        if let wait = self.member.driver.view.wait { return "this node waits \(wait.advice.printable)" }
        guard self.member.isMember, let own = self.member.driver.view.configuration[self.member.id] else {
            return "this node is not a member of a cluster"
        }
        if own.role == .spare { return "this node is a spare, which has no data" }
        if self.member.state.current.damage != nil { return "this node has damaged files" }
        // Such a node applies entries from its memory, so it is current. But a rollout must not stop another one now.
        if Stall.isFault(after: self.member.driver.ownStall.withLock { $0 }) {
            return "this node stores no committed entries; check its disk"
        }
        guard
            (try? await self.member.driver.waitUntilCurrent(within: .seconds(1), atMost: .seconds(1), retries: false))
                != nil
        else {
            let hasLeader = ((try? await self.member.reportOfRaft())?.leaderID ?? 0) != 0
            return hasLeader ? "this node lags behind the leader" : "this node knows no leader"
        }
        // A rollout stops the next node now. With old addresses in DNS, that one finds only the recorded ones.
        let recorded = self.member.driver.view.configuration[self.member.id]?.address
        if recorded != self.member.address, .now < self.addressDeadline {
            return "the leader has not recorded the address of this node yet"
        }
        return own.awaitsVote ? "this node does not have its vote yet" : nil
    }
}

extension NodeReport {
    /// Adds the versions of the programs, and the disk of a data directory. Blocks on disk I/O.
    mutating func describeMachine(of directory: String) {
        self.programVersion = Release.programVersion
        self.sqliteVersion = SQLiteVersion.running
        if let disk = DiskSpace(at: directory) {
            self.diskFree = UInt64(disk.free)
            self.diskSize = UInt64(disk.size)
        }
    }
}
