import ArgumentParser

/// The command-line program.
@main
struct GeneratorCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "ProtocolGenerator",
        abstract: "Generates code and documentation from the schema of the protocol.",
        subcommands: [GenerateCommand.self, CompatibilityCommand.self])
}
