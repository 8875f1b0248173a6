import DqliteProtocol
import Foundation
import NIOCore
import NodeProcess
import TestSupport
import TestTraits
import Testing

@testable import DqliteNode

/// Checks `docs/monitoring.md` with real processes. `scripts/test-metrics` also asks the tools of Prometheus.
@Suite(.exclusive, .blocking, .timeLimit(.minutes(5)))
struct MonitoringTests {
    private static let command = "dqlite status --members 10.0.0.1:9001,10.0.0.2:9001,10.0.0.3:9001"

    @Test(.fullSizeOnly) func statusFollowsFailures() async throws {
        try await PrintedCluster.with { cluster in
            let nothing = try await cluster.attempt(Self.command)
            #expect(nothing.status == 1 && nothing.errors.contains("\(cluster.address(2)): it accepts no connection"))
            try cluster.start(1, 2, 3)
            try await cluster.fill()
            try await cluster.run("dqlite transfer --members 10.0.0.2:9001 10.0.0.1:9001")
            try await cluster.waitUntilHealthy()
            let healthy = try await cluster.run("dqlite status --members 10.0.0.3:9001")
            #expect(healthy.hasSuffix("\nDatabases: bookmarks\nThe cluster survives the loss of 1 more node.\n"))
            let row = try Regex("\(cluster.address(2)) +voter +healthy +\\d+ +\\d+ m?s ago +0\\S+ +[\\d.]+ .iB\n")
            #expect(healthy.contains(row), "\(healthy)")
            try cluster.start(0, "dqlite status --members 10.0.0.3:9001 --watch --format json")
            try await cluster.wait { cluster.output(0).contains(#""healthy":true"#) }

            // The leader has heard from this node only a moment ago.
            cluster.stop(3, with: SIGKILL)
            let degraded = try await cluster.attempt(Self.command)
            #expect(degraded.status == 1)
            #expect(
                degraded.output.hasSuffix(
                    """
                    \(cluster.address(3)) is down: it accepts no connection.
                    Databases: bookmarks
                    The cluster does not survive the loss of another node. Start or replace \(cluster.address(3)).

                    """), "\(degraded)")
            try await cluster.wait { cluster.output(0).contains(#""health":"down""#) }

            // A new leader knows from the former one which entries the member has.
            try await cluster.run("dqlite transfer --members 10.0.0.1:9001 10.0.0.2:9001")
            try await cluster.run("dqlite transfer --members 10.0.0.1:9001 10.0.0.1:9001")
            let metrics = try await cluster.http(1, "GET /metrics HTTP/1.1")
            let committed = try #require(
                metrics.firstMatch(of: /\ndqlite_node_commit_index (\d+)/).flatMap { Int($0.1) })
            #expect(try await cluster.status().members.compactMap(\.lag).allSatisfy { $0 < committed })

            cluster.signal(1, SIGSTOP)
            try await cluster.wait { try await cluster.status().summary.contains("only 1 of its 3 voters") }
            let leaderless = try await cluster.attempt(Self.command)
            #expect(leaderless.status == 1 && leaderless.output.contains("Start 1 of these: "))
            #expect(leaderless.output.contains("\(cluster.address(1)) is down: it does not respond."), "\(leaderless)")
            #expect(try await cluster.http(2, "GET /livez HTTP/1.1").hasPrefix("HTTP/1.1 200"))
            let ready = try await cluster.http(2, "GET /readyz HTTP/1.1")
            #expect(ready.hasPrefix("HTTP/1.1 503") && ready.hasSuffix("this node knows no leader\n"))
            #expect(try await cluster.http(2, "GET /metrics HTTP/1.1").contains("\ndqlite_node_has_leader 0\n"))
            cluster.signal(1, SIGCONT)
            try await cluster.wait { try await cluster.http(2, "GET /readyz HTTP/1.1").hasPrefix("HTTP/1.1 200") }
        }
    }

    @Test func servesMetricsAndProbes() async throws {
        try await PrintedCluster.with { cluster in
            try cluster.start(1, 2, 3)
            try await cluster.fill()
            try await cluster.run("dqlite transfer --members 10.0.0.2:9001 10.0.0.1:9001")
            _ = try await cluster.attempt("dqlite sql --members 10.0.0.1:9001 bookmarks 'SELECT missing'")
            let response = try await cluster.http(1, "GET /metrics?x=1 HTTP/1.1")
            let text = String(try #require(response.split(separator: "\n\n").last))
            for line in ["is_leader 1", "voters 3", "databases 1", "has_problem 0"] {
                #expect(text.contains("\ndqlite_node_\(line)\n"))
            }
            #expect(text.contains("dqlite_member_silence_seconds{member=\"\(cluster.address(3))\"} "))
            #expect(text.contains(/dqlite_node_requests_failed_total\{kind="\w+"\} 1\n/))

            let rules = try #require(
                try DocumentationPage("docs/monitoring.md").examples.first { $0.language == "yaml" })
            for name in rules.code.matches(of: /dqlite_\w+/) { #expect(text.contains("# TYPE \(name.0) gauge")) }

            let others = [
                ("GET / HTTP/1.1", "404"), ("POST /livez HTTP/1.1", "405"), ("HEAD /livez HTTP/1.1", "200"),
                ("nonsense", "400"),
            ]
            for (request, status) in others {
                #expect(try await cluster.http(1, request).hasPrefix("HTTP/1.1 " + status), "\(request)")
            }
            var idle: [NIOAsyncChannel<ByteBuffer, ByteBuffer>] = []
            for _ in 0..<HTTPServer.maximumConnections + 10 { idle.append(try await cluster.connectToHTTP(of: 1)) }
            #expect(try await cluster.http(1, "GET /livez HTTP/1.1").hasSuffix("\n\nok\n"))
            try await cluster.wait { idle.count { !$0.channel.isActive } >= 11 }
            for connection in idle { try? await connection.executeThenClose { _, _ in } }
            let taken = try await cluster.attempt(
                "dqlite node --address 10.0.0.4:9001 --data-dir DIR --http 127.0.0.1:\(cluster.httpPort(1))", on: 4)
            #expect(taken.status == 1 && taken.errors.contains("for --http: Address already in use"), "\(taken)")
        }
    }

    @Test func showsFailedAndCompleteBackups() async throws {
        try await PrintedCluster.with { cluster in
            let options = "--backup-dir \(cluster.path)/backups --backup-interval 1s"
            try cluster.startMembers([1], "10.0.0.1:9001", options: options)
            try await cluster.waitUntilHealthy(voters: [1])
            cluster.stop(1)
            try await cluster.run("rm -rf backups")
            try await cluster.run("touch backups")
            try cluster.startMembers([1], "10.0.0.1:9001", options: options)
            try await cluster.waitUntilHealthy(voters: [1])
            try await cluster.sql("CREATE TABLE t (x)")
            func metrics() async throws -> String { try await cluster.http(1, "GET /metrics HTTP/1.1") }
            try await cluster.wait { try await metrics().contains("\ndqlite_node_backup_failed 1\n") }
            #expect(try await cluster.run("dqlite status --members 10.0.0.1:9001").contains("failed to save a backup"))
            try await cluster.run("rm backups")
            try await cluster.wait { try await metrics().contains("\ndqlite_node_backup_failed 0\n") }
            #expect(try await metrics().contains("\ndqlite_node_backup_age_seconds "))
            let status = try await cluster.run("dqlite status --members 10.0.0.1:9001")
            #expect(status.contains("  BACKUP\n") && !status.contains("failed"))
        }
    }

    @Test(.fullSizeOnly) func strictStatusFailsUntilTheBackupWorks() async throws {
        try await PrintedCluster.with { cluster in
            // No cluster forms while its location is missing.
            try cluster.startMembers([1], "10.0.0.1:9001")
            try await cluster.waitUntilHealthy(voters: [1])
            cluster.stop(1)
            try cluster.startMembers([1], "10.0.0.1:9001", options: "--backup-to \(cluster.path)/mount/backup")
            try await cluster.waitUntilHealthy(voters: [1])
            try await cluster.sql("CREATE TABLE t (x)")
            let command = "dqlite status --members 10.0.0.1:9001 --format json"
            try await cluster.wait { try await cluster.run(command).contains(#""error":"#) }
            let strict = try await cluster.attempt(command + " --strict")
            try #require(strict.status == 1, "\(strict)")
            #expect(strict.output.contains(#""healthy":true"#) && strict.output.contains(#""needs_attention":true"#))
            try await cluster.run("mkdir mount")
            try await cluster.wait {
                try await cluster.attempt("dqlite status --strict --members 10.0.0.1:9001").status == 0
            }
        }
    }

    @Test func standbyNoticesThatItHasNoLeader() async throws {
        try await PrintedCluster.with { cluster in
            try cluster.start(1, members: "10.0.0.1:9001")
            try cluster.start(
                2,
                "dqlite node --address 10.0.0.2:9001 --join 10.0.0.1:9001 --role standby --data-dir DIR"
                    + " --secret-file /etc/dqlite/secret")
            for value in [1, 0] {
                try await cluster.wait {
                    try await cluster.http(2, "GET /metrics HTTP/1.1").contains("\ndqlite_node_has_leader \(value)\n")
                }
                cluster.stop(1, with: SIGKILL)
            }
        }
    }

    @Test func addressesStayTextInMetrics() {
        var member = MemberReport(serverID: 2, address: "a\"} 1\nb\\", role: .standby)
        (member.follows, member.lag) = (true, 7)
        var report = NodeReport()
        report.members = [member]
        let lines = PrometheusText(report, NodeMetrics()).text.split(separator: "\n")
        #expect(lines.contains(#"dqlite_member_lag_entries{member="a\"} 1\nb\\"} 7"#))
    }

    /// Voters 1 and 2 remain in the domains 1 and 2, and standbys 4 to 7 follow.
    @Test(
        arguments: [
            ([1, 2, 3, 3], [0, 0, 5, 4], 7), ([1, 2, 1, 3], [0, 0, 0, 9], 7), ([0, 0, 0, 0], [2, 1, 1, 3], 5),
            ([1, 2, 1, 2], [3, 3, 2, 3], 6),
        ] as [([UInt64], [UInt64], UInt64)])
    func successorSpreadsVotersAndHasLowestWeight(domains: [UInt64], weights: [UInt64], expected: UInt64) {
        var (leader, reports) = (NodeReport(), [NodeReport]())
        for id in UInt64(1)...8 {
            var member = MemberReport(serverID: id, address: "", role: id <= 3 ? .voter : .standby)
            // Node 8 would be the best choice, but a client has assigned its role.
            (member.follows, member.automatic) = (id != 1, id != 8)
            leader.members.append(member)
            var report = NodeReport()
            report.serverID = id
            report.failureDomain = ([1, 2, 3] + domains + [9])[Int(id) - 1]
            report.weight = ([0, 0, 0] + weights + [0])[Int(id) - 1]
            reports.append(report)
        }
        #expect(Succession(leader, .init()).choose(replacing: 3, reports) == expected)
    }
}
