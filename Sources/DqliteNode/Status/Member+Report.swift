import DqliteEngine
import DqliteFiles
import DqliteLog
import DqliteProtocol
import DqliteRaft
import NIOCore
import Synchronization

/// The one status of a node, from which its metrics, its warnings, and `dqlite status` come.
extension Member {
    /// Returns the report without the parts that need the disk or the engine.
    func reportOfRaft() async throws -> NodeReport {
        var report = try await DqliteNode.blocking { self.driver.inspect { $0.report(now: .now) } }
        report.address = self.address
        report.clusterNumber = self.greeter.cluster?.number ?? 0
        report.programVersion = DqliteNode.programVersion
        report.serving = self.driver.isServing
        report.appliedIndex = self.driver.appliedIndex.rawValue
        report.failureDomain = self.configuration.failureDomain
        let state = self.state.current
        if state.isDisputed { report.problem = "its databases differ from other copies" }
        if let damage = state.damage { report.problem = damage.problem }
        for position in report.members.indices where report.members[position].follows {
            let id = NodeID(report.members[position].id)
            report.members[position].connectionError = self.transport.failure(of: id) ?? ""
        }
        return report
    }

    /// Returns the whole report, except for the fields that ``DqliteNode/report(countsFreePages:)`` adds.
    func fullReport(countsFreePages: Bool) async throws -> NodeReport {
        let partial = try await self.reportOfRaft()
        return try await DqliteNode.blocking {
            var report = partial
            if !report.serving { self.removal.withLock { $0 }?.describe(in: &report) }
            if report.problem.isEmpty { report.problem = self.engines.engine?.damage.values.min() ?? "" }
            if report.problem.isEmpty, self.directory.isRepairing { report.problem = "it is replacing damaged files" }
            if report.problem.isEmpty, let name = self.engines.engine?.failingCheckpoint {
                report.problem = "it cannot write a checkpoint of the database \(name.debugDescription)"
            }
            if let disk = DiskSpace(at: self.directory.path) {
                (report.diskFree, report.diskSize) = (UInt64(disk.free), UInt64(disk.size))
            }
            report.continuousBackup = self.reportOfBackup()
            report.definitions = try self.configuration.definitions.get().record.list
            report.logSize = UInt64(self.log.status.size)
            report.databases = (try? self.engines.engine?.databaseReports(countsFreePages: countsFreePages)) ?? []
            return report
        }
    }

    /// Returns why this node is not a member that has current data, or `nil` if it is one. Takes up to a second.
    func obstacleToReadiness() async -> String? {
        if self.removal.withLock({ $0 != nil }) { return "this node was removed from the cluster" }
        guard self.isMember, let own = self.driver.view.configuration[self.id] else {
            return "this node is not a member of a cluster"
        }
        if own.role == .spare { return "this node is a spare, which has no data" }
        if self.state.current.damage != nil { return "this node has damaged files" }
        guard (try? await self.driver.waitUntilCurrent(within: .seconds(1), atMost: .seconds(1), retries: false)) != nil
        else {
            let hasLeader = ((try? await self.reportOfRaft())?.leaderID ?? 0) != 0
            return hasLeader ? "this node lags behind the leader" : "this node knows no leader"
        }
        return own.awaitsVote ? "this node does not have its vote yet" : nil
    }
}

extension DqliteNode {
    /// Returns the status of this node, or `nil` if it is not running.
    ///
    /// - Parameter countsFreePages: Whether the report has the free pages of the databases, which no metric needs.
    func report(countsFreePages: Bool = false) async -> NodeReport? {
        guard let member = self.member.withLock({ $0 }),
            var report = try? await member.fullReport(countsFreePages: countsFreePages)
        else { return nil }
        report.weight = self.clients.withLock { $0 }?.weight ?? 0
        report.backupAgeMilliseconds = self.lastBackupAge.map { max(1, $0.wholeMilliseconds) } ?? 0
        report.backupError = self.lastBackupError ?? ""
        self.configuration.security?.describe(in: &report)
        return report
    }
}

extension MemberReport {
    var id: UInt64 { self.serverID }
    var silence: Duration { .milliseconds(self.silenceMilliseconds) }
    /// Whether the member is a voter, or is about to become one.
    var hasSeat: Bool { self.role == .voter || self.awaitsVote }
}
