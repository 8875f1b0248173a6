import DqliteProtocol
import TestTraits
import Testing

@testable import DqliteClient

/// Tests the status that follows from the reports of nodes.
@Suite(.exclusive) struct ClusterSurveyTests {
    private func summary(withProblem problem: String, of kind: ProblemKind = .unspecified) throws -> String {
        try self.status { report in
            report.problem = problem
            report.problemKind = kind
        }.summary
    }

    /// Returns the status of three voters that all respond.
    private func status(_ change: (inout NodeReport) -> Void) throws -> DqliteClusterStatus {
        var survey = ClusterSurvey()
        let members = (1...3 as ClosedRange<UInt64>).map { id in
            var member = MemberReport()
            (member.serverID, member.address, member.role) = (id, "db\(id):9001", .voter)
            return member
        }
        for member in members {
            var report = NodeReport()
            (report.serverID, report.programVersion, report.members) = (member.serverID, "0.4.0", members)
            change(&report)
            survey.answers.append(.init(address: try #require(DqliteAddress(member.address)), report: report))
        }
        return try #require(survey.status)
    }

    /// Node 2 receives a snapshot, node 3 is a spare that wants to be next, and node 4 is meant to stay a spare.
    @Test func joiningMembersShowTheirProgress() throws {
        var survey = ClusterSurvey()
        for id in 1...4 as ClosedRange<UInt64> {
            var report = NodeReport()
            (report.serverID, report.serving, report.joining) = (id, id == 1, id == 2 || id == 3)
            if id == 1 {
                report.leaderID = 1
                report.members = (1...4 as ClosedRange<UInt64>).map {
                    MemberReport(serverID: $0, address: "db\($0):9001", role: $0 == 1 ? .voter : .spare)
                }
            } else if id == 2 {
                report.work = [WorkReport(kind: .snapshot, done: 100 << 20, total: 300 << 20, ageMilliseconds: 5000)]
            }
            survey.answers.append(.init(address: .hostname("db\(id)", port: 9001), report: report))
        }
        let status = try #require(survey.status)
        #expect(status.members.map(\.health) == [.healthy, .joining, .joining, .healthy])
        #expect(status.members[1].problem == "it has received 100 of 300 MiB, about 10 s left")
        #expect(status.members[2].problem == "it waits for its turn")
        #expect(status.needsAttention && !status.summary.contains("three voters"))
    }

    /// Node 2 is restored, and waits for node 3, which the newer configuration of node 1 lacks.
    @Test func awaitedVoterIsAskedEvenIfItIsNoMember() throws {
        var survey = ClusterSurvey()
        func answer(_ id: UInt64, members: ClosedRange<UInt64>, commitIndex: UInt64) {
            var report = NodeReport()
            (report.serverID, report.commitIndex) = (id, commitIndex)
            report.members = members.map { MemberReport(serverID: $0, address: "db\($0):9001", role: .voter) }
            if id == 2 { report.members[2].awaited = true }
            survey.answers.append(.init(address: .hostname("db\(id)", port: 9001), report: report))
        }
        answer(1, members: 1...2, commitIndex: 9)
        answer(2, members: 1...3, commitIndex: 5)
        #expect(survey.unasked == [.hostname("db3", port: 9001)])
        #expect(survey.awaitedVoters.map(\.health) == [.down])
        answer(3, members: 1...3, commitIndex: 7)
        #expect(survey.awaitedVoters.map(\.id) == [3] && survey.awaitedVoters.map(\.health) == [.disconnected])
    }

    @Test func memberIsFoundByEachFormOfItsAddress() throws {
        let status = try self.status { _ in }
        #expect(["db2:9001", "[db2]:9001", "2", "db2"].map { status.member(named: $0)?.id } == [2, 2, 2, nil])
    }

    @Test func onlyTheLeaderKnowsTheLagOfTheContinuousBackup() throws {
        func backup(leader: UInt64, on nodes: [UInt64]) throws -> DqliteClusterStatus.ContinuousBackup? {
            try self.status { report in
                report.serving = report.serverID == leader
                var backup = ContinuousBackupReport()
                backup.location = "/backup"
                if report.serving {
                    (backup.lagMilliseconds, backup.behind) = (90_000, true)
                    (backup.storedMilliseconds, backup.error) = (7, "no space")
                }
                if nodes.contains(report.serverID) { report.continuousBackup = backup }
            }.continuousBackup
        }
        #expect(
            try backup(leader: 2, on: [1, 2, 3])
                == .init(
                    location: "/backup", storedMilliseconds: 7, lag: .seconds(90), isBehind: true, error: "no space"))
        #expect(try backup(leader: 0, on: [3]) == .init(location: "/backup"))
        #expect(try backup(leader: 2, on: [1, 3])?.error?.contains("the leader has no storage") == true)
        #expect(try backup(leader: 2, on: []) == nil)
    }

    @Test(arguments: [false, true]) func removedNodeIsNamedUnlessItIsAMemberAgain(isMember: Bool) throws {
        let status = try self.status { report in
            (report.serving, report.removed) = (report.serverID == 1, report.serverID == 3)
            if !isMember { report.members.removeLast() }
        }
        #expect(status.removedNodes == (isMember ? [] : ["db3:9001"]))
    }

    /// Node 3 has moved. A voter that has not recorded that would accept the vote of the old directory.
    @Test(arguments: [[], [1, 3], [1, 2, 3]] as [[UInt64]])
    func moveNeedsAttentionUntilAllHaveRecordedIt(recorders: [UInt64]) throws {
        let status = try self.status { report in
            (report.serving, report.leaderID) = (report.serverID == 1, 1)
            report.address = report.serverID == 3 ? "new:9001" : "db\(report.serverID):9001"
            if recorders.contains(report.serverID) { report.members[2].address = "new:9001" }
        }
        #expect(status.isHealthy && status.needsAttention == (recorders.count < 3))
        #expect(status.members.map(\.warnings.count) == [0, 0, recorders.count < 3 ? 1 : 0])
    }

    @Test(arguments: [4900, 5000] as [UInt64]) func singleMissingEntryCountsByItsTime(stall: UInt64) throws {
        let status = try self.status { report in
            (report.serving, report.leaderID) = (report.serverID == 1, 1)
            (report.members[2].follows, report.members[2].lag, report.members[2].stallMilliseconds) = (true, 1, stall)
        }
        #expect(status.members.map(\.health) == [.healthy, .healthy, stall < 5000 ? .healthy : .lagging])
    }

    @Test func unappliedEntriesCountAsLag() throws {
        let status: DqliteClusterStatus = try self.status { report in
            (report.serving, report.leaderID, report.commitIndex) = (report.serverID == 1, 1, 10_000)
            report.appliedIndex = [10_000, 9990, 1000][Int(report.serverID) - 1]
            for position in 1...2 { report.members[position].follows = report.serving }
        }
        #expect(status.members.map(\.lag) == [0, 10, 9000])
        #expect(status.members.map(\.health) == [.healthy, .healthy, .lagging])
    }

    @Test func sizesThatANodeOmitsAreUnknown() throws {
        let status = try self.status { $0.databases = [DatabaseReport(name: "a", fileSize: 8192)] }
        #expect(status.databases == [.init(name: "a", fileSize: 8192, size: nil, freeSize: nil)])
    }

    @Test(arguments: [ProblemKind.noSpace, .stuck])
    func votersWithIntactDataAreNotCalledLost(kind: ProblemKind) throws {
        let summary = try self.summary(withProblem: "it has trouble", of: kind)
        #expect(summary.contains("db1:9001 and db2:9001 and db3:9001") && summary.contains("A disk is full"))
        #expect(!summary.contains("lost"))
    }

    @Test(arguments: ["its log cannot grow; the disk may be full", "it cannot apply entries: the disk is full"])
    func nodesOfTheLastReleaseGetTheSameAdvice(problem: String) throws {
        let status = try self.status { report in
            report.programVersion = "0.10.0"
            report.problem = problem
        }
        #expect(status.summary.contains("A disk is full"))
    }

    @Test func votersWithDamagedDataAreLost() throws {
        #expect(try self.summary(withProblem: #"the file "cannot grow" is damaged"#).contains("A majority is lost"))
    }
}
