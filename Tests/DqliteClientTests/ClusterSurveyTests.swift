import DqliteProtocol
import Testing

@testable import DqliteClient

/// Tests the advice for a cluster that has no leader.
struct ClusterSurveyTests {
    private func summary(withProblem problem: String) throws -> String {
        var survey = ClusterSurvey()
        let members = (1...3 as ClosedRange<UInt64>).map { id in
            var member = MemberReport()
            (member.serverID, member.address, member.role) = (id, "db\(id):9001", .voter)
            return member
        }
        for member in members {
            var report = NodeReport()
            (report.serverID, report.programVersion, report.members) = (member.serverID, "0.4.0", members)
            report.problem = problem
            survey.answers.append(.init(address: try #require(DqliteAddress(member.address)), report: report))
        }
        return try #require(survey.status).summary
    }

    @Test(arguments: [
        "its log cannot grow; the disk may be full",
        "it cannot apply entries: the disk has no space for the pages of a large transaction on x",
        #"it cannot write a checkpoint of the database "x""#,
    ])
    func votersWithIntactDataAreNotCalledLost(problem: String) throws {
        let summary = try self.summary(withProblem: problem)
        #expect(summary.contains("db1:9001 and db2:9001 and db3:9001") && summary.contains("A disk is full"))
        #expect(!summary.contains("lost"))
    }

    @Test func votersWithOldCopiesAreLost() throws {
        #expect(try self.summary(withProblem: "its data directory is an old copy").contains("A majority is lost"))
    }
}
