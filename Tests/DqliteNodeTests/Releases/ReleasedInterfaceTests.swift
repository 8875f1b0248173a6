import Foundation
import NodeProcess
import TestTraits
import Testing

@testable import DqliteNode

/// Checks that the subcommands, flags, and variables of the last release still exist.
@Suite(.exclusive, .blocking, .timeLimit(.minutes(2)))
struct ReleasedInterfaceTests {
    /// A part of the output of `--experimental-dump-help`.
    private struct Command: Decodable {
        struct Name: Decodable { var kind, name: String }
        struct Argument: Decodable {
            var kind: String
            var names: [Name]?
        }

        var commandName: String
        var arguments: [Argument]?
        var subcommands: [Command]?

        /// The subcommands and flags, in the form of `flags.txt`.
        var lines: [String] {
            var lines: [String] = []
            for argument in self.arguments ?? [] {
                for name in argument.names ?? [] where name.kind == "long" {
                    lines.append("--" + name.name + (argument.kind == "option" ? " VALUE" : ""))
                }
            }
            for command in self.subcommands ?? [] {
                lines.append(command.commandName)
                lines += command.lines.map { "\(command.commandName) \($0)" }
            }
            return lines
        }
    }

    private struct Help: Decodable { var command: Command }

    private func released(_ file: String) throws -> Set<String> {
        let last = try #require(RecordedCluster.releases.last)
        let text = try String(contentsOfFile: "\(RecordedCluster.fixtures)/\(last)/\(file)", encoding: .utf8)
        return Set(text.split(separator: "\n").map { String($0) })
    }

    @Test func allRecordedReleasesAreTested() throws {
        let folders = try FileManager.default.contentsOfDirectory(atPath: RecordedCluster.fixtures)
        #expect(Set(folders.filter { !$0.hasPrefix(".") }) == Set(RecordedCluster.releases))
    }

    @Test func subcommandsAndFlagsRemain() async throws {
        let output = try await Tool.run(["--experimental-dump-help"]).output
        let current = try JSONDecoder().decode(Help.self, from: Data(output.utf8)).command.lines
        let released = try self.released("flags.txt")
        #expect(released.contains("recover --cluster VALUE"))
        #expect(released.subtracting(current) == [])
    }

    @Test func variablesRemain() throws {
        let released = try self.released("variables.txt")
        #expect(released.contains("DQLITE_DATA"))
        #expect(released.subtracting(Setting.all.map(\.variable)) == [])
    }

    @Test func programStartsWithFlagsAndDataOfFirstRelease() async throws {
        try await RecordedCluster.with("0c15650", "single-killed") { cluster in
            try FileManager.default.moveItem(atPath: cluster.directory(1), toPath: cluster.path + "/node")
            let flags = """
                --role voter --insecure --maximum-transaction-duration 10min \
                --transaction-idle-limit 500ms --maximum-transaction-size 64KiB --memory-limit 1MiB \
                --maximum-log-size 1GiB --log-segment-size 1048576 --log-level critical
                """
            try await Tool.withNode(in: cluster.path, flags.split(separator: " ").map { String($0) }) { node in
                let sql = ["sql", "--members", "\(node.address)", "test", "SELECT count(*) AS n FROM items"]
                // The recording inserts six rows and deletes one.
                let result = try await Tool.run(sql)
                #expect(result.output == "n\n5\n", "\(result.errors)")
            }
        }
    }
}
