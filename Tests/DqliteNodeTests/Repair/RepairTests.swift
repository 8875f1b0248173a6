import DqliteProtocol
import DqliteRaft
import Foundation
import NIOPosix
import TestSupport
import TestTraits
import Testing

@testable import DqliteNode

@Suite(.exclusive, .timeLimit(.minutes(2))) struct RepairTests {
    @Test func singleNodeRefusesOnlyTheDamagedDatabase() async throws {
        try await withTemporaryDirectoryAsync { path in
            try await withNode(in: path) { node in _ = try await node.opened { try await $0.exec(RepairCluster.fill) } }
            try RepairCluster.changeValue(in: path + "/databases/test")
            let content = try Data(contentsOf: URL(filePath: path + "/databases/test"))
            try await withNode(in: path) { node in
                let problems = try await ClusterVerification(members: ["\(node.address)"]).problems
                #expect(problems.count == 1 && problems[0].contains("databases/test is damaged: page "))
                let error = await #expect(throws: DqliteNodeError.self) { try await node.node.dump(database: "test") }
                #expect(error?.message.contains("delete nothing") == true)
                let storage = try #require(node.node.makeCaller(on: PeerEventLoop.group.next()))
                try storage.openSession(database: "other", isStateless: true).close {}
            }
            #expect(try Data(contentsOf: URL(filePath: path + "/databases/test")) == content)
        }
    }

    @Test func singleNodeWithDamagedLogKeepsServing() async throws {
        try await withTemporaryDirectoryAsync { path in
            try await withNode(in: path) { node in
                _ = try await node.opened { try await $0.exec(RepairCluster.fill) }
                try FileManager.default.removeItem(atPath: path + "/log/segment-0000000000000001")
                let problems = try await ClusterVerification(members: ["\(node.address)"]).problems
                #expect(problems.count == 1 && problems[0].contains("segment-0000000000000001"))
                try await node.node.backup(database: "test", to: path + "/backup.db")
            }
            #expect(try PlainSQLite.rows(in: path + "/backup.db", "SELECT count(*) FROM t") == ["2000"])
        }
    }

    /// A crash can come after any of the renames.
    @Test(arguments: sized(2...2, full: 0...3), [false, true])
    func interruptedMoveIsFinished(movedNames: Int, isDifference: Bool) async throws {
        try await withTemporaryDirectoryAsync { path in
            try await withNode(in: path) { node in _ = try await node.opened { try await $0.exec(RepairCluster.fill) } }
            let (files, directory) = (FileManager.default, try DataDirectory(path: path))
            let id = try directory.identity()?.nodeID
            try directory.setAside(Damage(problem: "", isDifference: isDifference))
            try files.moveItem(atPath: path + "/damaged", toPath: path + "/damaged-moving")
            for name in ["identity", "log", "databases", "checksums"].dropFirst(movedNames) {
                try files.moveItem(atPath: "\(path)/damaged-moving/\(name)", toPath: "\(path)/\(name)")
            }
            try directory.finishSettingAside()
            #expect(Set(try files.contentsOfDirectory(atPath: path)).subtracting(["lock", "tmp"]) == ["damaged"])
            #expect(try PlainSQLite.rows(in: path + "/damaged/databases/test", "SELECT count(*) FROM t") == ["2000"])
            #expect(directory.formerID == id)
            let kept = try directory.finishRepair(in: #require(directory.formerCluster))
            #expect(kept.map { files.fileExists(atPath: $0 + "/log") } ?? false == isDifference)
            #expect(!directory.isRepairing)
        }
    }

    @Test func onlyMostOfAllVotersAreAMajority() {
        func majority(_ digests: [UInt64?], voters: [UInt64]) -> [[UInt64]?] {
            let reports = digests.enumerated().map { position, digest in
                let database = DatabaseDigest(name: "a", digest: digest ?? 0, damage: digest == 0 ? "damaged" : "")
                return CopyReport(serverID: UInt64(position + 1), index: 7, databases: digest == nil ? [] : [database])
            }
            return ReplicaComparison(reports, at: 7, voters: voters).differences.map(\.majority)
        }
        #expect(majority([5, 5, 5], voters: [1, 2, 3]) == [])
        #expect(majority([5, 0, 5], voters: [1, 2, 3]) == [])
        #expect(majority([5, 9, 5], voters: [1, 2, 3]) == [[1, 3]])
        #expect(majority([5, nil, nil], voters: [1, 2, 3]) == [[2, 3]])
        #expect(majority([5, 9], voters: [1, 2, 3]) == [nil])
        #expect(majority([5, 9, 5], voters: [1, 2, 3, 4, 5]) == [nil])
        #expect(majority([5, 9, 9], voters: [1]) == [[1]])
    }
}
