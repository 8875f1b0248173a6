import ArgumentParser
import Foundation

/// The `lock` command, which records the schema as released.
struct LockCommand: ParsableCommand {
    static let configuration = CommandConfiguration(commandName: "lock", abstract: "Records the schema as released.")

    @OptionGroup var input: SchemaOptions

    @Option(help: "The lock file.", completion: .file())
    var lock = "schema/schema.lock"

    func run() throws {
        try writeIfChanged(Lock.text(of: try self.input.schema()), to: URL(filePath: self.lock))
    }
}

/// Writes a file only if its content changes, so that builds do not treat it as modified.
func writeIfChanged(_ text: String, to file: URL) throws {
    if let old = try? Data(contentsOf: file), old == Data(text.utf8) { return }
    try Data(text.utf8).write(to: file)
}
