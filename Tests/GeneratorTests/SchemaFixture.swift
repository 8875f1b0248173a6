import Foundation
import Testing

@testable import ProtocolGenerator

/// A schema file whose content a test defines. protoc compiles it, like the real schema.
struct SchemaFixture {
    /// The declarations in the file, such as messages.
    let declarations: String
    /// The lines above `package`.
    var head = "// A file.\nsyntax = \"proto3\";"
    var imports = ["dqlite/options.proto"]

    init(_ declarations: String) { self.declarations = declarations }

    /// The content of the file. The declarations start on line 6.
    var text: String {
        let imports = self.imports.map { "import \"\($0)\";" }.joined(separator: "\n")
        return "\(self.head)\npackage dqlite;\n\(imports)\n\n\(self.declarations)\n"
    }

    /// Returns the model of the schema.
    func schema() throws -> Schema { try Schema(descriptorSet: self.descriptorSet(), root: "schema") }

    /// Returns the errors in the schema as the generator prints them.
    func errors() throws -> [String] {
        do {
            _ = try self.schema()
            return []
        } catch let errors as SchemaErrors {
            return errors.description.split(separator: "\n").map(String.init)
        }
    }

    /// Returns the descriptor set of the file, which is named `dqlite/test.proto`.
    func descriptorSet() throws -> [UInt8] {
        let manager = FileManager.default
        let folder = manager.temporaryDirectory.appending(path: "schema-\(UUID().uuidString)")
        try manager.createDirectory(at: folder.appending(path: "dqlite"), withIntermediateDirectories: true)
        defer { try? manager.removeItem(at: folder) }
        try self.text.write(to: folder.appending(path: "dqlite/test.proto"), atomically: true, encoding: .utf8)
        return try Self.descriptorSet(of: ["dqlite/test.proto"], in: folder)
    }

    /// Returns the descriptor set of files in a directory. The files can import `dqlite/options.proto`.
    static func descriptorSet(of files: [String], in folder: URL) throws -> [UInt8] {
        let output = FileManager.default.temporaryDirectory.appending(path: "\(UUID().uuidString).pb")
        defer { try? FileManager.default.removeItem(at: output) }
        let result = try Checkout.run(
            ["protoc", "-I", folder.path(), "-I", Checkout.root.appending(path: "schema").path()]
                + ["--include_imports", "--include_source_info", "--descriptor_set_out=\(output.path())"] + files,
            in: folder)
        try #require(result.status == 0, "\(result.output)")
        return Array(try Data(contentsOf: output))
    }
}
