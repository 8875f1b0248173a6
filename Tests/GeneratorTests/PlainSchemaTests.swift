import Foundation
import TestTraits
import Testing

import struct SwiftProtobuf.Google_Protobuf_FileDescriptorSet

@testable import ProtocolGenerator

@Suite(.exclusive, .realTime("protoc")) struct PlainSchemaTests {
    /// Writes the plain schema into a directory next to the copied schema. Returns the copied schema and that
    /// directory.
    private func plain(_ copy: SchemaCopy) throws -> (schema: Schema, folder: URL) {
        let schema = try copy.schema()
        let folder = copy.root.appending(path: "plain")
        try OutputFolder(path: folder.path).replace(with: PlainSchema(schema: schema).files, ending: ".proto")
        return (schema, folder)
    }

    private func protoc(_ compiler: String, _ output: String, in folder: URL) throws -> (status: Int32, output: String)
    {
        let files = try FileManager.default.contentsOfDirectory(atPath: folder.path + "/dqlite").sorted()
        return try Checkout.run([compiler, "-I", ".", output] + files.map { "dqlite/\($0)" }, in: folder)
    }

    @Test func plainSchemaDiffersOnlyInOptions() throws {
        let copy = try SchemaCopy()
        defer { copy.keep() }
        let (schema, folder) = try self.plain(copy)
        let result = try Checkout.run(
            ["protoc", "-I", ".", "--include_source_info", "--descriptor_set_out=plain.binpb"]
                + schema.files.map(\.path), in: folder)
        try #require(result.status == 0, "\(result.output)")
        // The plain schema lacks options that the generator requires, so build the model without checking for them.
        var builder = ModelBuilder(root: "plain")
        let bytes = try Data(contentsOf: folder.appending(path: "plain.binpb"))
        let plain = builder.build(try DescriptorSet(serializedBytes: bytes))
        #expect(builder.errors == [])
        #expect(plain.files.map(\.path) == schema.files.map(\.path))
        #expect(plain.files.map(\.comment) == schema.files.map(\.comment))
        #expect(plain.files.map(\.imports) == schema.files.map(\.imports))
        try #require(plain.messages.map(\.name) == schema.messages.map(\.name))
        for (message, original) in zip(plain.messages, schema.messages) {
            #expect(message.comment == original.comment, "\(message.name)")
            #expect(message.native == nil, "\(message.name)")
            #expect(message.reservedNumbers == original.reservedNumbers, "\(message.name)")
            let optionals = original.fields.filter(\.isOptional).map { "optional_\($0.name)" }
            #expect(message.oneofs.map(\.name) == original.oneofs.map(\.name) + optionals, "\(message.name)")
            try #require(message.fields.map(\.name) == original.fields.map(\.name), "\(message.name)")
            for (field, same) in zip(message.fields, original.fields) {
                let name: Comment = "\(message.name).\(field.name)"
                #expect(field.number == same.number && field.type == same.type, name)
                // An optional field becomes the only one of a oneof, which has its comment.
                let own = same.isOptional ? field.oneof : nil
                #expect(field.isRepeated == same.isRepeated && field.oneof == own ?? same.oneof, name)
                #expect(own.map { message.oneofs[$0].comment } ?? field.comment == same.comment, name)
            }
        }
        for (enumeration, original) in zip(plain.enumerations, schema.enumerations) {
            #expect(enumeration.name == original.name && enumeration.comment == original.comment)
            #expect(enumeration.cases.map(\.name) == original.cases.map(\.name))
            #expect(enumeration.cases.map(\.number) == original.cases.map(\.number))
            #expect(enumeration.cases.map(\.comment) == original.cases.map(\.comment))
        }
    }

    /// These code generators are built into protoc, so they need no plugins.
    @Test(arguments: ["--python_out", "--java_out", "--cpp_out", "--csharp_out", "--php_out", "--ruby_out"])
    func protocGeneratesOtherLanguages(option: String) throws {
        let copy = try SchemaCopy()
        defer { copy.keep() }
        let (_, folder) = try self.plain(copy)
        try FileManager.default.createDirectory(at: folder.appending(path: "made"), withIntermediateDirectories: true)
        let result = try self.protoc("protoc", "\(option)=made", in: folder)
        #expect(result.status == 0 && result.output.isEmpty, "\(result.output)")
        #expect(try !FileManager.default.subpathsOfDirectory(atPath: folder.path + "/made").isEmpty)
    }

    @Test func protobufCGeneratesCode() throws {
        let copy = try SchemaCopy()
        defer { copy.keep() }
        let (_, folder) = try self.plain(copy)
        let result = try self.protoc("protoc-c", "--c_out=.", in: folder)
        #expect(result.status == 0 && result.output.isEmpty, "\(result.output)")
    }

    @Test func everyFileIsMarkedAsGenerated() throws {
        for file in PlainSchema(schema: try SchemaCopy().schema()).files {
            #expect(file.text.hasPrefix("// Generated by ProtocolGenerator from schema/\(file.path), "))
            #expect(!file.text.contains("options.proto") && !file.text.contains("(schema."))
        }
    }

    @Test func emptyMessagesAndReservedFieldsAreWritten() {
        var message = Message()
        message.name = "Small"
        message.comment = "Small.\n\nReally."
        var retired = message
        retired.name = "Retired"
        retired.reservedNumbers = [3...3, 5...8, 100...536_870_911]
        retired.reservedNames = ["old"]
        var file = SchemaFile()
        (file.path, file.package, file.comment) = ("dqlite/small.proto", "dqlite", "About.")
        file.messages = [message, retired]
        var schema = Schema()
        schema.files = [file]
        let text = PlainSchema(schema: schema).files[0].text
        #expect(text.contains("// Small.\n//\n// Really.\nmessage Small {}\n"))
        #expect(text.hasSuffix("message Retired {\n  reserved 3, 5 to 8, 100 to max;\n  reserved \"old\";\n}\n"))
    }

    @Test func descriptorSetHasNoSourceInformation() throws {
        let url = Checkout.root.appending(path: "schema/Generated/dqlite.binpb")
        let set = try DescriptorSet(serializedBytes: Data(contentsOf: url))
        #expect(!set.file.isEmpty)
        for file in set.file {
            #expect(
                !file.hasSourceCodeInfo && file.name.hasPrefix("dqlite/") && file.extension.isEmpty, "\(file.name)")
        }
    }

    @Test func lineEndsChangeNothing() throws {
        let copy = try SchemaCopy()
        let expected = PlainSchema(schema: try copy.schema()).files
        try copy.text(of: "envelope.proto").replacing("\n", with: "\r\n")
            .write(to: copy.schemaFolder.appending(path: "dqlite/envelope.proto"), atomically: true, encoding: .utf8)
        #expect(PlainSchema(schema: try copy.schema()).files == expected)
    }
}
