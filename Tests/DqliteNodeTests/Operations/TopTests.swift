import Dqlite
import DqliteProtocol
import DqliteTesting
import Foundation
import NodeProcess
import TestTraits
import Testing

@testable import DqliteClient

/// Reads the costs of a cluster, and follows `docs/slow.md` with real processes.
@Suite(.exclusive, .timeLimit(.minutes(5)))
struct TopTests {
    private struct Top: Decodable {
        struct Row: Decodable {
            var statement, database, longestDatabase: String?
            var calls, scannedRows, writtenPages, errors: Int
            var timeSeconds, longestSeconds: Double
        }

        struct Member: Decodable { var problem: String? }

        var rows: [Row]
        var members: [Member]
    }

    private static func top(_ cluster: PrintedCluster, _ options: String = "") async throws -> Top {
        let decoder = JSONDecoder()
        decoder.keyDecodingStrategy = .convertFromSnakeCase
        let json = try await cluster.run("dqlite top --members 10.0.0.1:9001 --format json " + options)
        return try decoder.decode(Top.self, from: Data(json.utf8))
    }

    private static func metric(_ name: String, _ cluster: PrintedCluster, on machine: Int = 1) async throws -> Double {
        let lines = try await cluster.http(machine, "GET /metrics HTTP/1.1").split(separator: "\n")
        let line = try #require(lines.first { $0.hasPrefix("dqlite_node_\(name) ") })
        return try #require(Double(line.split(separator: " ")[1]))
    }

    @Test func costsIncludeEveryPathOnEveryMember() async throws {
        let migrations = DqliteMigrations([DqliteMigration("0001", sql: "CREATE TABLE t (id INTEGER PRIMARY KEY, a)")])
        try await DqliteTestCluster.withDatabases(nodes: 3, migrations: migrations) { nodes in
            let leader = try await nodes.leader()
            let follower = try nodes.database(leader % 3 + 1)
            var counts = follower.observe("SELECT sum(a) FROM t").makeAsyncIterator()
            _ = try await counts.next()
            try await follower.write { try await $0.execute("INSERT INTO t VALUES (1, \(1))") }
            _ = try await counts.next()
            var batch = DqliteBatch()
            batch.add("UPDATE t SET a = 2")
            batch.add("UPDATE t SET a = 3")
            _ = try await follower.execute(batch)
            try await nodes.waitUntilEqual()
            let local = DqliteCallOptions(readConsistency: .local())
            for id in nodes.ids {
                for _ in 0..<10 {
                    _ = try await nodes.database(id).value("SELECT a FROM t WHERE id = 1", as: Int.self, options: local)
                }
            }
            let accounts = try await follower.cluster.costs(ofDatabases: false).ranked(by: .calls)
            func costs(_ start: String) -> StatementCosts? { accounts.first { $0.text.hasPrefix(start) }?.costs }
            #expect(accounts.first?.text == "SELECT a FROM t WHERE id = ?" && accounts.first?.costs.calls == 30)
            #expect(costs("INSERT INTO t ")?.writtenPages == 1)
            #expect(costs("UPDATE t ")?.calls == 2 && costs("UPDATE t ")?.writtenPages == 1)
            #expect(costs("SELECT sum(a)").map { $0.calls >= 2 && $0.errors == 0 } == true)
        }
    }

    @Test func differenceOfTwoSamplesFollowsTheNumbersOfAccounts() {
        func account(_ key: UInt64, number: UInt64, calls: UInt64) -> CostAccount {
            let costs = StatementCosts(calls: calls, timeNanoseconds: calls)
            return CostAccount(key: key, number: number, text: "\(key)", costs: costs)
        }
        let first = ListCostsResponse(
            accounts: [
                account(1, number: 1, calls: 9), account(2, number: 2, calls: 9), account(3, number: 3, calls: 9),
            ],
            total: StatementCosts(calls: 27), ageMilliseconds: 500, number: 7)
        // Account 2 has got 5 calls, was closed, and has begun again.
        var second = ListCostsResponse(
            accounts: [account(1, number: 1, calls: 12), account(2, number: 4, calls: 1), first.accounts[2]],
            total: StatementCosts(calls: 36), ageMilliseconds: 1500, number: 7)
        var costs = ClusterCosts()
        costs.add(.success(second.since(first)), of: "a")
        #expect(costs.ranked(by: .calls).map(\.costs.calls) == [3, 1] && costs.forgotten.calls == 5)
        #expect(costs.members.map(\.period) == [.seconds(1)])
        second.number = 8
        #expect(second.since(first) == second)
    }

    @Test(.fullSizeOnly, .realTime("computing that takes time")) func operatorFindsTheCauses() async throws {
        try await PrintedCluster.with { cluster in
            try cluster.startMembers([1, 2, 3], options: "--backup-to \(cluster.path)/backup --backup-to-interval 1s")
            try await cluster.fill()
            try await cluster.run("dqlite transfer --members 10.0.0.2:9001 10.0.0.1:9001")
            let sql = "dqlite sql --members 10.0.0.1:9001 "
            try await cluster.run(
                sql + """
                    shop-7 "CREATE TABLE invoice (customer); WITH RECURSIVE c (x) AS \
                    (SELECT 1 UNION ALL SELECT x + 1 FROM c LIMIT 5001) INSERT INTO invoice SELECT x FROM c; \
                    SELECT count(*) FROM invoice WHERE customer = 4711; SELECT count(*) FROM invoice WHERE customer = 2"
                    """)
            let sent = try await Self.metric("replication_sent_bytes_total", cluster)
            try await cluster.run(sql + "'shop\u{9b}3' 'CREATE TABLE [d\u{1b}[2J] AS SELECT randomblob(1000000)'")

            let scan = try #require(try await Self.top(cluster, "--sort scanned --limit 1").rows.first)
            #expect(scan.statement == "SELECT count(*) FROM invoice WHERE customer = ?")
            #expect(scan.calls == 2 && scan.scannedRows == 10_000 && scan.longestDatabase == "shop-7")
            #expect(scan.longestSeconds > 0 && scan.timeSeconds > scan.longestSeconds)
            let tenant = try #require(try await Self.top(cluster, "--databases --sort pages").rows.first)
            #expect(tenant.database == "shop\u{9b}3" && (245..<255).contains(tenant.writtenPages))
            let table = try await cluster.run("dqlite top --members 10.0.0.2:9001 --sort pages")
            #expect(table.contains(#"shop\u{9b}3  CREATE TABLE [d\x1b[2J] …"#) && !table.contains("= 4711"), "\(table)")
            #expect(try await Self.top(cluster, "--seconds 1").rows.isEmpty)
            let console = "dqlite console --members 10.0.0.1:9001 >pipe & read -r address <pipe; kill $!"
            let address = try await cluster.run("mkfifo pipe; \(console); echo $address")
            #expect(address.hasPrefix("http://127.0.0.1:"))

            // Each of two followers gets the megabyte once.
            try await cluster.wait { try await Self.metric("replication_sent_bytes_total", cluster) - sent > 2e6 }
            #expect(try await Self.metric("replication_sent_bytes_total", cluster, on: 2) < 1e6)
            try await cluster.wait { try await Self.metric("continuous_backup_sent_bytes_total", cluster) > 1e6 }
            #expect(try await Self.metric("log_sync_duration_seconds_sum", cluster, on: 2) > 0)
            #expect(try await Self.metric("write_lock_wait_seconds_count", cluster) == 0)

            // The script waits for more input in its transaction.
            try await cluster.run("mkfifo input")
            try cluster.start(0, "sh -c 'exec 3<>input; echo \"BEGIN IMMEDIATE;\" >&3; exec \(sql)shop-7 <&3'")
            try await cluster.wait { try await Self.metric("transaction_age_seconds", cluster) > 0 }
            let sessions = try await cluster.run("dqlite session list --members 10.0.0.1:9001")
            #expect(sessions.contains(/idle in transaction \d+m?s +\d+m?s +holds/), "\(sessions)")
            _ = try await cluster.attempt(sql + "shop-7 'PRAGMA busy_timeout = 500; DELETE FROM invoice'")
            // The timeout begins within a slice, and the measured wait at its end. A busy machine can delay that end.
            #expect(try await Self.metric("write_lock_wait_seconds_sum", cluster) >= 0.25)
            let locked = try #require(try await Self.top(cluster, "--sort errors").rows.first)
            #expect(locked.statement == "DELETE FROM invoice" && locked.errors > 0)

            cluster.stop(3, with: SIGKILL)
            #expect(try await Self.top(cluster).members.count { $0.problem != nil } == 1)
            let note = "The costs of \(cluster.address(3)) are missing: it accepts no connection.\n"
            #expect(try await cluster.run("dqlite top --members 10.0.0.1:9001 --databases").hasSuffix(note))
        }
    }
}
