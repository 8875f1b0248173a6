import Foundation
import NodeProcess
import TestTraits
import Testing

/// The status, the probe for readiness, and the changes of members agree on a voter that stores nothing (rule 89).
@Suite(.exclusive, .enabled(if: isTimeSimulated, "needs the simulated system"), .timeLimit(.minutes(5)))
struct StalledVoterTests {
    private func readiness(of machine: Int, in cluster: PrintedCluster) async throws -> String {
        try await cluster.http(machine, "GET /readyz HTTP/1.0")
    }

    private func member(_ machine: Int, of cluster: PrintedCluster) async throws -> PrintedCluster.Status.Member {
        try #require(try await cluster.status().members.first { $0.address == cluster.address(machine) })
    }

    private func expectRefusal(
        of command: String, for voter: Int, naming stalled: Int, in cluster: PrintedCluster
    ) async throws {
        let id = try await self.member(voter, of: cluster).id
        let ended = try await cluster.attempt(
            "dqlite member " + command.replacing("ID", with: id) + " --members \(cluster.running)")
        let errors = ended.errors.split(whereSeparator: \.isWhitespace).joined(separator: " ")
        #expect(ended.status == 1 && errors.contains("stores no entries"), "\(ended)")
        #expect(errors.contains(cluster.address(stalled)))
    }

    @Test(.fullSizeOnly) func voterWhoseDiskHangsIsNotReadyAndDoesNotCount() async throws {
        try await PrintedCluster.withMachines { cluster, leader, followers in
            let (stalled, other) = (followers[0], followers[1])
            cluster.slowDisk(of: stalled, hangSeconds: 3600)
            try await cluster.checkData()
            // The guard does not wait until the stall has lasted for 5 seconds.
            try await self.expectRefusal(of: "remove ID", for: other, naming: stalled, in: cluster)
            try await cluster.wait { try await self.member(stalled, of: cluster).health == "lagging" }
            try await Task.sleep(for: .milliseconds(200))
            let page = try await self.readiness(of: stalled, in: cluster)
            #expect(page.contains(" 503 ") && page.contains("stores no committed entries"))
            for machine in [leader, other] {
                #expect(try await self.readiness(of: machine, in: cluster).contains(" 200 "))
            }
            try await self.expectRefusal(of: "assign ID standby", for: other, naming: stalled, in: cluster)

            cluster.repair(stalled)
            try await cluster.wait { try await self.readiness(of: stalled, in: cluster).contains(" 200 ") }
            let id = try await self.member(other, of: cluster).id
            try await cluster.run("dqlite member assign \(id) standby --members \(cluster.running)")
            try await cluster.checkData()
        }
    }

    @Test(.fullSizeOnly) func voterThatLagsUnderLoadStaysReady() async throws {
        try await PrintedCluster.withMachines { cluster, _, followers in
            cluster.slowDisk(of: followers[0], syncMilliseconds: 2000)
            var lagged = 0
            for _ in 0..<14 {
                try await cluster.sql("UPDATE bookmark SET id = id + 1")
                #expect(try await self.readiness(of: followers[0], in: cluster).contains(" 200 "))
                if try await self.member(followers[0], of: cluster).lag ?? 0 > 0 { lagged += 1 }
                try await Task.sleep(for: .milliseconds(500))
            }
            #expect(lagged > 7)
        }
    }

    @Test func voterWithAFullDiskStaysReadyButDoesNotCount() async throws {
        try await PrintedCluster.withMachines { cluster, _, followers in
            cluster.limitDisk(of: followers[0], toFree: 0)
            for _ in 0..<4 { try await cluster.sql("INSERT INTO bookmark VALUES (3, randomblob(700000))") }
            try await Task.sleep(for: .seconds(7))
            let member = try await self.member(followers[0], of: cluster)
            #expect(member.health == "failing" && member.lag ?? 0 > 0)
            let page = try await self.readiness(of: followers[0], in: cluster)
            #expect(page.contains(" 200 "), "\(page)")
            try await self.expectRefusal(of: "remove ID", for: followers[1], naming: followers[0], in: cluster)
        }
    }
}
