import Foundation
import NodeProcess
import TestSupport
import TestTraits
import Testing

/// Compares `docs/commands.md` with the help of the program. To rewrite the page, set `DQLITE_RECORD=1`.
@Suite(.exclusive, .timeLimit(.minutes(2)))
struct CommandsManualTests {
    private struct Command: Decodable {
        struct Argument: Decodable {
            struct Name: Decodable { var name: String }

            var shouldDisplay: Bool
            var isOptional: Bool
            var valueName: String?
            var preferredName: Name?
        }

        var commandName: String
        var abstract: String?
        var arguments: [Argument]?
        var subcommands: [Command]?

        func rows(after path: String) -> [String] {
            let path = path + self.commandName
            if let subcommands { return subcommands.flatMap { $0.rows(after: path + " ") } }
            let shown = (self.arguments ?? []).filter(\.shouldDisplay)
            let operands = shown.filter { $0.preferredName == nil }.map { argument in
                let name = (argument.valueName ?? "").uppercased()
                return argument.isOptional ? " [\(name)]" : " \(name)"
            }
            return ["| `\(path)\(operands.joined())` | \(self.abstract ?? "") |\n"]
        }
    }

    private struct Help: Decodable { var command: Command }

    @Test func tableListsAllCommands() async throws {
        let output = try await Tool.run(["--experimental-dump-help"]).output
        let commands = try #require(try JSONDecoder().decode(Help.self, from: Data(output.utf8)).command.subcommands)
        let rows = commands.filter { $0.commandName != "help" }.flatMap { $0.rows(after: "") }
        let head = "| Command | Effect |\n| --- | --- |\n"
        try DocumentationPage.expect(head + rows.joined(), in: "docs/commands.md")
    }
}
