import DqliteClient
import Foundation
import Logging
import NodeProcess
import TestSupport
import TestTraits
import Testing

/// Performs the procedures of `docs/operations.md` and `docs/recovery.md`.
@Suite(.exclusive, .blocking, .timeLimit(.minutes(5)))
struct ProcedureTests {
    private static let options = " --data-dir /var/lib/dqlite --settings-file /etc/dqlite/settings"

    @Test(arguments: ["operations", "recovery", "monitoring", "security", "backups"].map { "docs/\($0).md" })
    func testsContainAllPrintedCommands(page: String) throws {
        func joined(_ text: String) -> String { text.replacing(/\s*\\\n\s*/, with: " ") }
        let folder = URL(filePath: #filePath).deletingLastPathComponent()
        let tests = try FileManager.default.contentsOfDirectory(at: folder, includingPropertiesForKeys: nil)
            .map { joined(try String(contentsOf: $0, encoding: .utf8)) }.joined()
            .replacing(/"\s*\+ Self\.options/, with: Self.options).replacing(#"\""#, with: #"""#)
        let blocks = try DocumentationPage(page).examples.filter { ["", "sh"].contains($0.language) }
        let text = try String(contentsOf: PrintedCluster.root.appending(path: page), encoding: .utf8)
        let commands =
            blocks.flatMap { joined($0.code).split(separator: "\n") }
            + text.matches(of: /`(dqlite [a-z ]+ --[^`]+)`/).map(\.1)
        #expect(!commands.isEmpty)
        for line in commands {
            let command = line.trimmingCharacters(in: .whitespaces)
            #expect(tests.contains(command), "no test runs: \(command)")
        }
    }

    /// Inserts rows, each of which must succeed, until a file exists. Returns their number.
    private static func write(to seeds: [DqliteAddress], until end: String) async throws -> Int {
        var configuration = DqliteClientConfiguration(seeds: seeds, database: "bookmarks")
        configuration.callTimeout = .seconds(20)
        return try await DqliteClient.withClient(configuration: configuration, logger: Logger(label: "test")) {
            client in
            var count = 0
            while !FileManager.default.fileExists(atPath: end) {
                try await client.execute("INSERT INTO visit VALUES (\(count))")
                count += 1
                try await Task.sleep(for: .milliseconds(20))
            }
            return count
        }
    }

    @Test(.fullSizeOnly) func growsToFiveAndShrinksToOneWithoutOutage() async throws {
        try await PrintedCluster.with { cluster in
            try cluster.start(1, 2, 3)
            try await cluster.fill()
            try await cluster.sql("CREATE TABLE visit (n)")
            let seeds = (1...3).compactMap { DqliteAddress(cluster.address($0)) }
            let end = cluster.path + "/end"
            async let written = Self.write(to: seeds, until: end)

            try cluster.start(4, "dqlite node --address 10.0.0.4:9001 --join 10.0.0.1:9001" + Self.options)
            try cluster.start(5, "dqlite node --address 10.0.0.5:9001 --id 5" + Self.options)
            try await cluster.wait { cluster.output(4).contains("READY") && cluster.output(5).contains("READY") }
            let added = try await cluster.run("dqlite member add --members 10.0.0.1:9001 10.0.0.5:9001")
            #expect(added == "Node 5 at \(cluster.address(5)) is a voter.\n")
            try await cluster.waitUntilHealthy(voters: [1, 2, 3, 4, 5])
            #expect(try await cluster.status().summary == "The cluster survives the loss of 2 more nodes.")
            let list = try await cluster.run("dqlite member list --members 10.0.0.1:9001")
            #expect(list.split(separator: "\n").count { $0.hasSuffix("yes") } == 5)
            try await cluster.wait { cluster.log(1).contains("voters that this node's list of members lacks") }

            try await cluster.run("dqlite transfer --members 10.0.0.1:9001 10.0.0.2:9001")
            #expect(try await cluster.status().members.first(where: \.leader)?.address == cluster.address(2))
            try await cluster.run("dqlite member remove --members 10.0.0.1:9001 10.0.0.5:9001")
            let fourth = try #require(try await cluster.status().members.first { $0.address == cluster.address(4) })
            try await cluster.run("dqlite member remove --members 10.0.0.1:9001 \(fourth.id)")
            cluster.stop(4, 5)
            try await cluster.waitUntilHealthy()
            for machine in [2, 3] {
                try await cluster.run("dqlite member remove --members 10.0.0.1:9001 10.0.0.\(machine):9001")
            }
            cluster.stop(2, 3)
            try await cluster.run("touch end")
            let count = try await written
            #expect(try await cluster.sql("SELECT count(*) FROM visit").hasSuffix("\(count)\n") && count > 10)

            let last = try await cluster.attempt("dqlite member remove --members 10.0.0.1:9001 10.0.0.1:9001")
            #expect(last.status == 1 && last.errors.contains("without a voter"))
            cluster.stop(1)
            try cluster.start(1, members: "10.0.0.1:9001")
            try await cluster.waitUntilHealthy(voters: [1])
            try await cluster.checkData()
        }
    }

    @Test(.fullSizeOnly) func movesNode() async throws {
        try await PrintedCluster.with { cluster in
            try cluster.start(1, 2, 3)
            try await cluster.fill()
            cluster.stop(3)
            try FileManager.default.copyItem(atPath: cluster.directory(3), toPath: cluster.directory(4))
            try cluster.start(
                4,
                "dqlite node --address 10.0.0.4:9001 --members 10.0.0.1:9001,10.0.0.2:9001,10.0.0.4:9001"
                    + Self.options)
            try await cluster.wait {
                try await cluster.attempt("dqlite status --strict --members 10.0.0.4:9001").status == 0
            }
            #expect(try await cluster.status().voters == Set([1, 2, 4].map(cluster.address)))
            #expect(cluster.hasLogged("A member has a new address"))
            cluster.stop(1, with: SIGKILL)
            try await cluster.checkData()
        }
    }

    @Test(.fullSizeOnly) func replacesDeadMachineAndRefusesToLoseMajority() async throws {
        try await PrintedCluster.with { cluster in
            try cluster.start(1, 2, 3)
            try await cluster.fill()
            try await cluster.run("dqlite transfer --members 10.0.0.1:9001 10.0.0.1:9001")
            cluster.stop(3, with: SIGKILL)
            for change in ["remove 10.0.0.2:9001", "remove 10.0.0.1:9001", "assign 10.0.0.2:9001 spare"] {
                let ended = try await cluster.attempt("dqlite member \(change) --members 10.0.0.2:9001")
                #expect(ended.status == 1 && ended.errors.contains("would cost the majority"), "\(ended)")
                #expect(ended.errors.contains(cluster.address(3)))
            }
            let wrong = [
                ("transfer 10.0.0.3:9001", "cannot lead, because it accepts no connection"),
                ("member remove 10.0.0.9:9001", "is neither the address nor the ID of a member"),
                ("member add 10.0.0.4:9001", "start the node first"),
                ("member add --role standby 10.0.0.2:9001", "is already a voter"),
            ]
            for (command, reason) in wrong {
                let ended = try await cluster.attempt("dqlite \(command) --members 10.0.0.1:9001")
                #expect(ended.status == 1 && ended.errors.contains(reason), "\(ended)")
            }
            try cluster.start(6, "dqlite node --address 10.0.0.6:9001" + Self.options)
            try await cluster.wait { cluster.output(6).contains("READY") }
            let foreign = try await cluster.attempt("dqlite member add --members 10.0.0.1:9001 10.0.0.6:9001")
            #expect(foreign.status == 1 && foreign.errors.contains("belongs to another cluster"), "\(foreign)")
            for command in ["status", "database delete bookmarks", "member remove 1"] {
                let mixed = try await cluster.attempt("dqlite \(command) --members 10.0.0.6:9001,10.0.0.1:9001")
                #expect(mixed.status == 1 && mixed.errors.contains("belong to different clusters"), "\(mixed)")
            }
            cluster.stop(6)

            try await cluster.run("dqlite member remove --members 10.0.0.1:9001 10.0.0.3:9001")
            try cluster.start(4, members: "10.0.0.1:9001,10.0.0.2:9001,10.0.0.4:9001")
            try await cluster.waitUntilHealthy(voters: [1, 2, 4])
            cluster.stop(1, with: SIGKILL)
            try await cluster.checkData()
        }
    }

    @Test(.fullSizeOnly) func standbyReplacesVoterUnlessRoleWasAssigned() async throws {
        try await PrintedCluster.with { cluster in
            cluster.variables["DQLITE_REPLACEMENT_DELAY"] = "4s"
            try cluster.start(1, 2, 3)
            try await cluster.fill()
            let standby =
                "dqlite node --address 10.0.0.4:9001 --join 10.0.0.1:9001 --role standby --failure-domain 2"
                + Self.options
            try cluster.start(4, standby)
            try await cluster.wait { cluster.output(4).contains("READY") }
            try await cluster.run("dqlite member assign --members 10.0.0.1:9001 10.0.0.4:9001 standby")
            try await cluster.run("dqlite transfer --members 10.0.0.1:9001 10.0.0.1:9001")
            cluster.stop(3, with: SIGKILL)
            // This warning comes long after the delay.
            try await cluster.wait { cluster.hasLogged("A member does not respond") }
            #expect(try await cluster.status().voters == Set([1, 2, 3].map(cluster.address)))

            try await cluster.run("dqlite member assign --members 10.0.0.1:9001 10.0.0.4:9001 standby --automatic")
            try await cluster.waitUntilHealthy(voters: [1, 2, 4])
            #expect(cluster.hasLogged("A standby replaces a voter") && !cluster.hasLogged("lost data"))

            // The former voter stays a standby, even without its data, until the cluster needs it.
            try await cluster.run("rm -r DIR", on: 3)
            try cluster.start(3)
            try await cluster.wait { try await cluster.http(3, "GET /readyz HTTP/1.0").hasPrefix("HTTP/1.1 200") }
            try await cluster.wait { cluster.hasLogged("A member responds again") }
            try await cluster.waitUntilHealthy(voters: [1, 2, 4])
            cluster.stop(1, with: SIGKILL)
            try await cluster.waitUntilHealthy(voters: [2, 3, 4])
            cluster.stop(2, with: SIGKILL)
            try await cluster.checkData()
        }
    }

    @Test(.fullSizeOnly, .realTime("base64 in a pipeline")) func savesRestoresImportsAndDeletesDatabases() async throws
    {
        try await PrintedCluster.with { cluster in
            try await cluster.run("head -c 32 /dev/urandom | base64 > secret")
            try cluster.start(1, 2, 3)
            try await cluster.fill()
            try await cluster.run("dqlite backup --members 10.0.0.1:9001 bookmarks bookmarks.db")
            try await cluster.sql("DELETE FROM bookmark")
            cluster.stop(1, 2, 3)
            for machine in 1...3 { try await cluster.run("mv DIR old\(machine)", on: machine) }
            try await cluster.run("dqlite import --data-dir /var/lib/bookmarks bookmarks bookmarks.db")
            try cluster.start(1, 2, 3)
            try await cluster.waitUntilHealthy()
            let rows = try await cluster.run(
                "dqlite sql --members 10.0.0.1:9001 bookmarks \"SELECT id, url FROM bookmark LIMIT 10\"")
            #expect(rows.hasSuffix("1\ta\n2\tb\n"))

            try await cluster.sql("DELETE FROM bookmark")
            let refused = try await cluster.attempt("dqlite import --members 10.0.0.1:9001 bookmarks bookmarks.db")
            #expect(refused.status == 1 && refused.errors.contains("or replace it (--replace)"))
            try await cluster.run("dqlite import --members 10.0.0.1:9001 --replace bookmarks bookmarks.db")
            try await cluster.run("dqlite import --members 10.0.0.2:9001 notes bookmarks.db")
            #expect(try await cluster.run("dqlite database list --members 10.0.0.1:9001") == "bookmarks\nnotes\n")
            try await cluster.run("dqlite database delete --members 10.0.0.1:9001 notes")
            #expect(
                try await cluster.run("dqlite database list --members 10.0.0.2:9001 --format json")
                    == "[\"bookmarks\"]\n")
            let again = try await cluster.attempt("dqlite database delete --members 10.0.0.1:9001 notes")
            #expect(again.status == 1 && again.errors.contains("does not exist"))
            cluster.stop(1, with: SIGKILL)
            try await cluster.checkData()
        }
    }

    @Test(.fullSizeOnly) func survivesLostDiskOldCopyAndNewAddress() async throws {
        try await PrintedCluster.with { cluster in
            try cluster.start(1, 2, 3)
            try await cluster.fill()
            cluster.stop(3)
            try await cluster.run("rm -r DIR", on: 3)
            try cluster.start(3)
            try await cluster.wait { cluster.hasLogged("A member that had lost data has caught up and votes again") }
            try await cluster.waitUntilHealthy()

            cluster.stop(2)
            try await cluster.run("cp -a DIR copy", on: 2)
            try cluster.start(2)
            try await cluster.waitUntilHealthy()
            try await cluster.checkData()
            cluster.stop(2)
            try await cluster.run("rm -r DIR && mv copy DIR", on: 2)
            try cluster.startMembers([2], options: "--restored")
            try await cluster.wait { try await cluster.http(2, "GET /readyz HTTP/1.0").hasPrefix("HTTP/1.1 200") }
            try await cluster.waitUntilHealthy()

            cluster.stop(3)
            try await cluster.run("mv \(cluster.directory(3)) DIR", on: 4)
            try cluster.start(4, members: "10.0.0.1:9001,10.0.0.2:9001,10.0.0.4:9001")
            try await cluster.waitUntilHealthy(voters: [1, 2, 4])
            cluster.stop(1, with: SIGKILL)
            try await cluster.checkData()
        }
    }

    @Test func resumesWithoutTheVoterThatStoppedLast() async throws {
        try await PrintedCluster.with { cluster in
            try cluster.start(1, 2, 3)
            try await cluster.fill()
            let resume = "dqlite resume --members 10.0.0.1:9001"
            #expect(try await cluster.run(resume) == "The cluster has a leader, and waits for no node.\n")
            cluster.stop(1)
            cluster.stop(2, 3, with: SIGKILL)
            try cluster.start(1, 2)
            try await cluster.wait { try await cluster.status().summary.contains("dqlite resume") }
            #expect(try await cluster.run(resume).hasSuffix(" at \(cluster.address(3)).\n"))
            try await cluster.checkData()
            try cluster.start(3)
            try await cluster.waitUntilHealthy()
        }
    }

    @Test(arguments: sampled([false, true]))
    func recoversFromLostMajority(namesMembers: Bool) async throws {
        try await PrintedCluster.with { cluster in
            for machine in 1...3 { try cluster.startMembers([machine], options: "--id \(machine)") }
            try await cluster.fill()
            try await cluster.run("dqlite transfer --members 10.0.0.1:9001 2")
            cluster.stop(1, 3, with: SIGKILL)
            try await cluster.wait { try await cluster.status().summary.contains("A majority is lost") }
            cluster.stop(2)
            #expect(try await !cluster.run("dqlite inspect --data-dir DIR", on: 2).contains("incomplete"))
            try await cluster.run("dqlite verify --data-dir DIR", on: 2)
            if namesMembers {
                try await cluster.run(
                    "dqlite recover --data-dir DIR --id 2 --cluster 2@10.0.0.2:9001,4@10.0.0.4:9001,5@10.0.0.5:9001",
                    on: 2)
                for machine in [2, 4, 5] {
                    try cluster.start(
                        machine, "dqlite node --address 10.0.0.\(machine):9001 --id \(machine)" + Self.options)
                }
            } else {
                try await cluster.run("dqlite recover --data-dir DIR", on: 2)
                try cluster.start(2, 4, 5, members: "10.0.0.2:9001,10.0.0.4:9001,10.0.0.5:9001")
            }
            try await cluster.waitUntilHealthy(voters: [2, 4, 5])
            try await cluster.checkData()
        }
    }
}
