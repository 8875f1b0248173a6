import ArgumentParser
import Foundation

/// The `plain` command, which writes the schema for other languages, and the list of the files that a client needs.
struct PlainSchemaCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "plain",
        abstract: "Writes the schema without custom options, for the protobuf compilers of other languages.")

    @OptionGroup var input: SchemaOptions

    @Option(help: "The directory for the .proto files. Other .proto files in it are removed.", completion: .directory)
    var output: String

    func run() throws {
        let schema = try self.input.schema()
        try OutputFolder(path: self.output).replace(with: PlainSchema(schema: schema).files, ending: ".proto")
        let list = schema.clientPaths.sorted().map { $0 + "\n" }.joined()
        try writeIfChanged(list, to: URL(filePath: self.output).appending(path: "client-files.txt"))
    }
}
