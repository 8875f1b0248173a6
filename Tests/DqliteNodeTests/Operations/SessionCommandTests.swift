import Foundation
import NodeProcess
import TestTraits
import Testing

/// Follows "A transaction stays open" in `docs/slow.md`, with real processes.
@Suite(.exclusive, .timeLimit(.minutes(5)))
struct SessionCommandTests {
    private struct List: Decodable {
        struct Session: Decodable {
            var id, database: String
            var clientName, statement: String?
            var holdsWriteLock: Bool
        }

        var sessions: [Session]
    }

    private static func holder(_ cluster: PrintedCluster, _ options: String) async throws -> List.Session {
        let decoder = JSONDecoder()
        decoder.keyDecodingStrategy = .convertFromSnakeCase
        var found: List.Session?
        try await cluster.wait {
            let json = try await cluster.run("dqlite session list --format json " + options)
            found = try decoder.decode(List.self, from: Data(json.utf8)).sessions.first {
                $0.holdsWriteLock && $0.statement?.hasPrefix("DELETE") == true
            }
            return found != nil
        }
        return try #require(found)
    }

    /// A script that keeps the write lock for as long as it runs.
    private static let script = """
        "BEGIN IMMEDIATE; DELETE FROM t /* \u{1b}[2J */ WHERE a IN \
        (WITH RECURSIVE c (x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c) SELECT max(x) FROM c); COMMIT"
        """

    @Test(.realTime("computing that takes time")) func operatorFindsAndEndsTheHolder() async throws {
        try await PrintedCluster.with { cluster in
            let members = "--members 10.0.0.1:9001"
            try cluster.start(1, members: "10.0.0.1:9001")
            try await cluster.waitUntilHealthy(voters: [1])
            #expect(try await cluster.run("dqlite session list " + members) == "No sessions.\n")
            try await cluster.sql("CREATE TABLE t (a); INSERT INTO t VALUES (1)")
            try cluster.start(0, "dqlite sql \(members) bookmarks " + Self.script)
            let holder = try await Self.holder(cluster, members)
            let table = try await cluster.run("dqlite session list --members 10.0.0.1:9001")
            let row = try Regex(
                "\n\(holder.id) +\(cluster.address(1)) +127.0.0.1:\\d+ +bookmarks +\\w+"
                    + " +running \\w+ +\\w+ +holds \\w+ +DELETE"
            )
            #expect(table.contains(row) && table.contains("…") && !table.contains("\u{1b}"), "\(table)")
            let metrics = try await cluster.http(1, "GET /metrics HTTP/1.1")
            #expect(metrics.contains("\ndqlite_node_sessions_running 1\n") && !metrics.contains("DELETE"))
            #expect(metrics.contains("\ndqlite_node_sessions_waiting 0\n"))
            try await cluster.wait { cluster.hasLogged("A statement is slow") }
            #expect(!cluster.hasLogged("\u{1b}"))
            try await cluster.wait {
                try await cluster.attempt("dqlite status " + members).output.contains("session \(holder.id) has held")
            }

            let end = "dqlite session end --members 10.0.0.1:9001 5be1a09c44d2".replacing(
                "5be1a09c44d2", with: holder.id)
            #expect(try await cluster.run(end) == "The session \(holder.id) has ended.\n")
            try await cluster.wait { cluster.log(0).contains("an administrator has ended the session") }
            #expect(try await cluster.sql("INSERT INTO t VALUES (2); SELECT sum(a) FROM t").hasSuffix("\n3\n"))
            let again = try await cluster.attempt(end)
            #expect(again.status == 1 && again.errors.contains("no member has the session \(holder.id)"))
        }
    }

    #if TLS
        @Test(.realTime("computing that takes time")) func onlyAdministratorsSeeAndEndSessions() async throws {
            try await PrintedCluster.with { cluster in
                func options(_ name: String) -> String {
                    "--tls-certificate tls/\(name).crt --tls-key tls/\(name).key --tls-ca tls/ca.crt"
                }
                try await cluster.run("dqlite certificates tls --nodes 10.0.0.1:9001 --client shop --client ops")
                try await cluster.run("printf 'shop write *\\nops administer\\n' > list")
                try cluster.startMembers([1], "10.0.0.1:9001", options: options("node") + " --permissions list")
                try await cluster.wait { cluster.output(1).contains("READY") }
                let (shop, ops) = (
                    "--members 10.0.0.1:9001 " + options("shop"), "--members 10.0.0.1:9001 " + options("ops")
                )
                try await cluster.run("dqlite sql \(shop) bookmarks 'CREATE TABLE t (a); INSERT INTO t VALUES (1)'")
                try cluster.start(0, "dqlite sql \(shop) bookmarks " + Self.script)
                let holder = try await Self.holder(cluster, ops)
                #expect(holder.clientName == "shop")
                for command in ["session list", "session end " + holder.id, "top"] {
                    let denied = try await cluster.attempt("dqlite \(command) \(shop)")
                    #expect(denied.status == 1 && denied.output.isEmpty && denied.errors.contains("not authorized"))
                }
                try await cluster.run("dqlite session end \(holder.id) \(ops)")
                try await cluster.wait { cluster.hasLogged(#"administrator.name="ops""#) }
            }
        }
    #endif
}
