import ArgumentParser
import Foundation
import SwiftProtobuf

/// The `document` command, which writes the documentation of the protocol.
struct DocumentCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "document", abstract: "Writes the documentation of the protocol.")

    @OptionGroup var input: SchemaOptions

    @Option(help: "The template of the documentation.", completion: .file())
    var template: String

    @Option(help: "The file to write.", completion: .file())
    var output: String

    func run() throws {
        let document = Document(schema: try self.input.schema(), forms: try self.input.forms())
        let template = try String(contentsOfFile: self.template, encoding: .utf8)
        do {
            try writeIfChanged(document.text(template: template, name: self.template), to: URL(filePath: self.output))
        } catch let errors as SchemaErrors {
            FileHandle.standardError.write(Data((errors.description + "\n").utf8))
            throw ExitCode.failure
        }
    }
}

extension SchemaOptions {
    /// Returns the forms of the dqlite encoding with their comments. The model does not contain them, because they
    /// describe the schema and are not part of it.
    func forms() throws -> [EnumerationCase] {
        try DescriptorSet(serializedBytes: Data(contentsOf: URL(filePath: self.descriptorSet))).forms
    }
}

extension DescriptorSet {
    /// The values of the enumeration `Form`, which any of the files can define.
    var forms: [EnumerationCase] {
        for file in self.file {
            guard let index = file.enumType.firstIndex(where: { $0.name == "Form" }) else { continue }
            let locations = file.locations()
            return file.enumType[index].value.enumerated().map { place, value in
                let comment = locations[[5, index, 2, place]]?.comment ?? ""
                let text = comment.split(separator: "\n").map { $0.drop { $0 == " " } }.joined(separator: "\n")
                return EnumerationCase(name: value.name, number: Int(value.number), comment: text)
            }
        }
        return []
    }
}
