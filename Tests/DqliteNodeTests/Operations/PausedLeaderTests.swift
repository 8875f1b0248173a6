import DqliteClient
import Foundation
import Logging
import NIOCore
import TestSupport
import TestTraits
import Testing

/// A leader whose clock stands still is replaced without noticing it, so its lease never ends (rule 28).
@Suite(.exclusive, .enabled(if: isTimeSimulated, "needs the simulated system"), .timeLimit(.minutes(1)))
struct PausedLeaderTests {
    private struct Seen: Error { var url: String }

    /// A call whose result tells whether the second bookmark still exists.
    private enum Call: CaseIterable {
        case shortRead, shortReadOfGo, scan, error, writeWithoutChange, batch, transaction, failedTransaction
        case readWithoutLag, dump

        func findsRow(on connection: DqliteConnection) async throws -> Bool {
            let select: DqliteQuery = "SELECT url FROM bookmark WHERE id = 2"
            switch self {
            case .shortRead, .shortReadOfGo: return try await !connection.query(select).collect().isEmpty
            case .scan: return try await connection.value("SELECT count(*) FROM bookmark", as: Int.self) == 2
            case .error:
                do {
                    try await connection.execute("INSERT INTO bookmark VALUES (2, 'b')")
                    return false
                } catch {
                    guard error.server?.extendedResultCode == 2067 else { throw error }
                    return true
                }
            case .writeWithoutChange:
                return try await connection.execute("INSERT OR IGNORE INTO bookmark VALUES (2, 'b')").changes == 0
            case .batch:
                var batch = DqliteBatch()
                batch.add("INSERT OR IGNORE INTO bookmark VALUES (2, 'b')")
                _ = try await connection.execute(batch)
                return true
            case .transaction:
                return try await connection.withTransaction { try await !$0.query(select).collect().isEmpty }
            case .failedTransaction:
                do {
                    return try await connection.withTransaction { transaction -> Bool in
                        throw Seen(url: try await transaction.value(select, as: String.self))
                    }
                } catch let seen as Seen {
                    return seen.url == "b"
                }
            case .readWithoutLag:
                let options = DqliteCallOptions(readConsistency: .stale(maximumLag: .zero))
                return try await !connection.query(select, options: options).collect().isEmpty
            case .dump: return try await !connection.dump("bookmarks").isEmpty
            }
        }
    }

    private static let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }

    private func connect(to machine: Int, of cluster: PrintedCluster, isGo: Bool = false) async throws
        -> DqliteConnection
    {
        var configuration = DqliteConnectionConfiguration()
        configuration.encoding = isGo ? .dqlite : .protobuf
        configuration.callTimeout = .seconds(60)
        return try await DqliteConnection.connect(
            to: try #require(DqliteAddress(cluster.address(machine))), database: "bookmarks",
            configuration: configuration, logger: Self.logger)
    }

    @Test(arguments: sampled([true, false])) func onlyLeasesShowADeletedRow(leases: Bool) async throws {
        try await PrintedCluster.withMachines(options: leases ? "--leases yes" : "") { cluster, leader, followers in
            try await cluster.sql("CREATE UNIQUE INDEX by_id ON bookmark (id)")
            var connections: [(Call, DqliteConnection)] = []
            defer { for (_, connection) in connections { connection.drop() } }
            for call in Call.allCases {
                let connection = try await self.connect(to: leader, of: cluster, isGo: call == .shortReadOfGo)
                connections.append((call, connection))
                // Only a statement that has run before counts as short.
                for _ in 0..<3 { #expect(try await call.findsRow(on: connection), "\(call)") }
            }

            cluster.stopClock(of: leader)
            cluster.setIsolated(leader, true)
            try await cluster.wait {
                var metrics = ""
                for machine in followers { metrics += try await cluster.http(machine, "GET /metrics HTTP/1.0") }
                return metrics.contains("\ndqlite_node_is_leader 1\n")
            }
            let others = followers.map(cluster.address).joined(separator: ",")
            try await cluster.run("dqlite sql --members \(others) bookmarks 'DELETE FROM bookmark WHERE id = 2'")

            // A local read promises only bounded staleness, and needs no round.
            let local = DqliteCallOptions(readConsistency: .stale(maximumLag: .seconds(1)))
            #expect(try await connections[0].1.query("SELECT * FROM bookmark", options: local).collect().count == 2)

            let answered = try await withThrowingTaskGroup(of: Call?.self) { group in
                for (call, connection) in connections {
                    group.addTask {
                        do {
                            return try await call.findsRow(on: connection) ? call : nil
                        } catch {
                            let code = (error as? DqliteError)?.code
                            #expect(code == .notLeader || code == .leadershipLost, "\(call): \(error)")
                            return nil
                        }
                    }
                }
                try await Task.sleep(for: .seconds(1))
                cluster.setIsolated(leader, false)
                return try await group.reduce(into: Set<Call?>()) { $0.insert($1) }
            }
            #expect(answered == (leases ? Set(Call.allCases) : [nil]))
        }
    }

    @Test func connectionSurvivesATimeoutDuringARound() async throws {
        try await PrintedCluster.withMachines { cluster, leader, _ in
            let connection = try await self.connect(to: leader, of: cluster)
            defer { connection.drop() }
            for _ in 0..<3 { _ = try await Call.shortRead.findsRow(on: connection) }
            cluster.setIsolated(leader, true)
            let options = DqliteCallOptions(timeout: .milliseconds(50))
            await #expect(throws: DqliteError.self) {
                try await connection.query("SELECT url FROM bookmark WHERE id = 2", options: options).collect()
            }
            cluster.setIsolated(leader, false)
            #expect(try await connection.value("SELECT url FROM bookmark WHERE id = 1", as: String.self) == "a")
        }
    }
}
