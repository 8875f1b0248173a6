import Foundation
import NodeProcess
import TestSupport
import TestTraits
import Testing

/// Runs the commands with which an operator looks at a node and sets it up.
@Suite(.exclusive, .timeLimit(.minutes(5)))
struct OperatorTests {
    private static let rows = "CREATE TABLE t (a); INSERT INTO t VALUES (zeroblob(300000)), (1); DELETE FROM t;"

    @Test func sizesIncludeChangesWithoutCheckpoint() async throws {
        let pages = try #require(Int(try plainSQLite(Self.rows + "PRAGMA page_count")))
        let free = try #require(Int(try plainSQLite(Self.rows + "PRAGMA freelist_count")))
        try #require(free > 70)
        try await Node.with { node in
            _ = try await node.sql(Self.rows)
            let list = [Node.program, "database", "list", "--members", node.address]
            #expect(try await node.run(list).output == "shop\n")
            let sizes = #""free_bytes":\#(free * 4096),"name":"shop","size_bytes":\#(pages * 4096)}]"#
            #expect(try await node.run(list + ["--sizes", "--format", "json"]).output.hasSuffix(sizes + "\n"))
            let status = [Node.program, "status", "--members", node.address]
            #expect(try await node.run(status + ["--format", "json"]).output.contains(sizes))
            let row = "\nshop      \(pages * 4).0 KiB  \(free * 4).0 KiB\n"
            #expect(try await node.run(list + ["--sizes"]).output.hasSuffix(row))
            #expect(
                try await node.run(status).output.replacing(/Cluster: \d+-\w+, with SQLite 3.*\n/, with: "ID ")
                    .contains(row + "\nID Databases: shop\n"))
        }
    }

    #if os(Linux)
        @Test(.realTime("a terminal"), arguments: [80, 160]) func statusFitsTheTerminal(width: UInt16) async throws {
            try await Node.with { node in
                let name = String(repeating: "漢", count: 60)
                _ = try await node.sql("CREATE TABLE t (a)", in: name)
                let command = [Node.program, "status", "--members", node.address]
                let terminal = try PseudoTerminal(node, hasEditor: false, command: command, width: width)
                let text = try await terminal.wait { $0.hasSuffix("voters.\n") }
                #expect(text.count { $0 == "漢" } == 60 && text.contains("DISK FREE") && text.contains("8.0 KiB"))
                for line in text.split(separator: "\n") {
                    #expect(line.count + line.count { $0 == "漢" } <= width, "\(line)")
                }
                #expect(text.contains(name) == (width == 160))
            }
        }

        @Test(.realTime("a terminal"), arguments: ["", "1"]) func healthHasAColor(noColor: String) async throws {
            try await Node.with { node in
                let command = ["env", "NO_COLOR=\(noColor)", Node.program, "status", "--members", node.address]
                let terminal = try PseudoTerminal(node, hasEditor: true, command: command)
                let text = try await terminal.wait { $0.hasSuffix("voters.\n") }
                #expect(text.contains("healthy") && text.contains("\u{1b}[32mhealthy\u{1b}[0m") == noColor.isEmpty)
            }
        }

        @Test(.realTime("a terminal")) func topShowsEachPeriod() async throws {
            try await Node.with { node in
                let command = [Node.program, "top", "--watch", "--seconds", "1", "--members", node.address]
                let terminal = try PseudoTerminal(node, hasEditor: false, command: command)
                _ = try await terminal.wait { $0.ranges(of: "Total: 0 calls").count > 1 }
            }
        }
    #endif

    @Test func commandsReadTheSettingsFile() async throws {
        try await Node.with { node in
            let file = node.folder + "/settings"
            func run(_ settings: String, _ command: String) async throws -> Node.Ended {
                try settings.write(toFile: file, atomically: false, encoding: .utf8)
                return try await node.run(["/bin/bash", "-c", command, Node.program, file, node.address])
            }
            let flag = #""$0" sql --settings-file "$1" shop 'CREATE TABLE IF NOT EXISTS t (a)'"#
            let variable = #"DQLITE_SETTINGS_FILE="$1" "$0" "#
            let members = "DQLITE_MEMBERS=\(node.address)\nDQLITE_SECRET_FILE=/missing\n"
            #expect(try await run(members, flag) == Node.Ended())
            #expect(try await run("DQLITE_ADDRESS=" + node.address, flag) == Node.Ended())
            #expect(try await run(members, variable + "database list") == Node.Ended(output: "shop\n"))
            #expect(try await run(members, variable + "verify").status == 0)
            #expect(try await run(members, #""$0" status --settings-file <(cat "$1")"#).status == 0)
            #expect(try await run("DQLITE_WEIGHT=1", flag).errors.contains("names no address"))
            #expect(try await run("", #"DQLITE_MEMBERS="$2" "$0" status"#).errors.contains("ignore DQLITE_MEMBERS"))
            #expect(try await run("\nDQLITE_MEMBERS=nowhere", flag).errors.contains("settings:2: DQLITE_MEMBERS"))

            // The flags override the file, and commands that had worked without it still do.
            let list = variable + #"database list --members "$2""#
            let port = LoopbackPort.unassigned()
            #expect(try await run("DQLITE_MEMBERS=127.0.0.1:\(port)", list) == Node.Ended(output: "shop\n"))
            #expect(try await run("nonsense", list + " --settings-file ''") == Node.Ended(output: "shop\n"))
            let ignored = try await run("nonsense", list)
            #expect(ignored.output == "shop\n" && ignored.errors.hasPrefix("Warning: ignoring DQLITE_SETTINGS_FILE"))
            #expect(try await run(members, variable + "verify --data-dir /missing").errors.contains("/missing"))
        }
    }

    #if TLS && os(Linux)
        @Test func mistakesWithCertificatesAreNamed() async throws {
            try await Node.with { node in
                func run(_ script: String) async throws -> Node.Ended {
                    try await node.run(["/bin/bash", "-c", "cd \"$1\"; " + script, Node.program, node.folder])
                }
                let typo = try await run(#""$0" certificates tsl --renew --client shop"#)
                #expect(typo.status == 1 && typo.errors.contains("nothing to renew"))
                #expect(!FileManager.default.fileExists(atPath: node.folder + "/tsl"))

                let own = try await run(
                    """
                    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /OU=dqlite-node/CN=n \
                        -keyout n.key -out n.crt -addext basicConstraints=CA:FALSE -addext keyUsage=digitalSignature
                    exec "$0" node --address 127.0.0.1:0 --data-dir d \
                        --tls-certificate n.crt --tls-key n.key --tls-ca n.crt
                    """)
                #expect(own.status == 1 && own.errors.contains("n.crt is its own authority"))

                _ = try await run(#""$0" certificates . --nodes db.example"#)
                let files = [("certificate", "node.crt"), ("key", "node.key"), ("ca", "ca.crt")]
                let settings = files.map { "DQLITE_TLS_\($0.uppercased())=\(node.folder)/\($1)\n" }.joined()
                try settings.write(toFile: node.folder + "/settings", atomically: false, encoding: .utf8)
                for options in [[], ["--tls-server-name", "db.example"]] {
                    try await Node.with(["--settings-file", node.folder + "/settings"] + options) { secure in
                        let status = try await run(
                            #""$0" status --settings-file settings --tls-server-name db.example --members "#
                                + secure.address)
                        #expect(status.status == 0, "\(status)")
                        #expect(status.output.contains(#""db.example", but not for 127.0.0.1"#) == options.isEmpty)
                    }
                }
            }
        }
    #endif
}
