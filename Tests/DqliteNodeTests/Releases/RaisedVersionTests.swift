import DqliteLog
import DqliteRaft
import Foundation
import TestTraits
import Testing

@testable import DqliteNode

/// The cluster of an earlier release gets version 6 before any client's write (rule 43).
@Suite(.exclusive, .blocking, .serialized, .timeLimit(.minutes(2)))
struct RaisedVersionTests {
    /// The stored version of each release. The conversion of format 1 produces version 2.
    private static let versions = Dictionary(
        uniqueKeysWithValues: zip(RecordedCluster.releases, [2, 2, 3, 4, 5, 5, 6, 6, 6, 6] as [UInt8]))

    private func withLog<Value>(
        of id: UInt64, in cluster: RecordedCluster, _ body: (Log) throws -> Value
    ) throws -> Value {
        var configuration = LogConfiguration()
        configuration.segmentSize = 1 << 20
        let log = try Log(directory: cluster.directory(id) + "/log", configuration: configuration)
        defer { log.close() }
        return try body(log)
    }

    /// Describes the entries of a stopped node that are newer than a term, apart from the first one of each leader.
    private func entries(of id: UInt64, in cluster: RecordedCluster, after term: Term) throws -> [String] {
        try self.withLog(of: id, in: cluster) { log in
            var entries: [Entry] = []
            while case let next = entries.last?.index.next ?? log.firstIndex, next <= log.lastIndex {
                entries += try log.entries(in: next...log.lastIndex)
            }
            return entries.filter { $0.term > term && $0.kind != .barrier }.map {
                $0.kind == .configuration ? "version \($0.data[0])" : "command"
            }
        }
    }

    /// A voter, the standby, and the spare are down. Node 1 has a transaction and a new member that were not committed.
    @Test(arguments: RecordedCluster.releases)
    func versionRisesWithoutDeadMembers(release: String) async throws {
        try await RecordedCluster.with(release, "cluster-killed") { cluster in
            let version = try #require(Self.versions[release])
            let report = try DirectoryReport(dataDirectory: cluster.directory(1))
            #expect(report.configuration?.version.rawValue == version)
            let term = try self.withLog(of: 1, in: cluster) { $0.hardState.term }
            try await cluster.run([1, 3]) { nodes in
                try await cluster.checkRows(on: nodes)
                #expect(nodes.map { $0.status?.version } == [6, 6])
            }
            for id: UInt64 in [1, 3] {
                let entries = try self.entries(of: id, in: cluster, after: term)
                #expect(entries.first == (version < 6 ? "version 6" : "command") && entries.contains("command"))
            }
        }
    }

    /// Node 1 has committed its first entry together with node 2, and has stored the raise alone.
    @Test(arguments: sampled(["5f52dc9", "3cee7fce"]), [1, 2] as [UInt64])
    func versionRisesAfterCrashBeforeItsCommit(release: String, leader: UInt64) async throws {
        try await RecordedCluster.with(release, "cluster-stopped") { cluster in
            let old = try [1, 2, 3].map { try self.withLog(of: $0, in: cluster) { ($0.hardState.term, $0.lastIndex) } }
            let (term, last) = (Term(old.map(\.0.rawValue).max()! + 1), old[0].1)
            try #require(old[1].1 == last && old[2].1 <= last)
            for id: UInt64 in [1, 2] {
                try self.withLog(of: id, in: cluster) { log in
                    var raised = try #require(log.status.configurations.last).decoded()
                    raised.version = .minimum
                    let entries = [
                        Entry(index: last.next, term: term, kind: .barrier, data: [UInt8](repeating: 0, count: 8)),
                        Entry(index: last.next.next, term: term, kind: .configuration, data: raised.encoded()),
                    ]
                    try log.save(HardState(term: term, vote: NodeID(1)))
                    try log.appendAndWait(id == 1 ? entries : [entries[0]])
                }
            }
            try await cluster.run([3, leader]) { first in
                try await cluster.checkRows(on: first)
                try await cluster.run([3 - leader]) { try await cluster.checkRows(on: first + $0) }
            }
            for id: UInt64 in 1...3 {
                let entries = try self.entries(of: id, in: cluster, after: Term(term.rawValue - 1))
                #expect(entries.prefix(2) == ["version 6", "command"])
            }
        }
    }

    @Test(arguments: sampled(Array(RecordedCluster.releases.prefix(5))))
    func recoveryRaisesTheVersion(release: String) async throws {
        try await RecordedCluster.with(release, "cluster-killed") { cluster in
            try await cluster.node(2).recover()
            let configuration = try DirectoryReport(dataDirectory: cluster.directory(2)).configuration
            #expect(configuration?.version == .minimum && configuration?.servers.map(\.isAutomatic) == [true])
        }
    }
}
