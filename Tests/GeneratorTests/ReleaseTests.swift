import Foundation
import TestTraits
import Testing

@testable import ProtocolGenerator

/// The lock decides what the Swift API contains.
@Suite(.exclusive, .realTime("protoc")) struct ReleaseTests {
    private static let released = """
        // M.
        message M {
          // A.
          uint64 a = 1;
          // O.
          oneof kind {
            // B.
            string b = 2;
          }
        }
        """
    private static let grown = released.replacing("string b = 2;", with: "string b = 2;\n// C.\nbool c = 3;")
        .replacing("uint64 a = 1;", with: "uint64 a = 1;\n// D.\nuint64 d = 4;")

    private static func lock(_ schema: Schema) throws -> Schema {
        try LockReader.schema(from: Lock.text(of: schema), name: "schema.lock")
    }

    @Test func additionsChangeNoInitializerAndNoPublicEnum() throws {
        let (old, new) = (try SchemaFixture(Self.released).schema(), try SchemaFixture(Self.grown).schema())
        let schema = new.applying(try Self.lock(old))
        let files = SwiftGenerator(schema: schema).files()
        let text = try #require(files.first).text
        #expect(text.contains("public init(a: UInt64 = 0, kind: Kind? = nil)"))
        #expect(text.contains("enum Kind: Hashable, Sendable {\n        /// B.\n        case b(String)\n    }"))
        #expect(text.contains("public var c: Bool?") && text.contains("public var d: UInt64 = 0"))
        // The next release records the additions, and the code stays the same.
        #expect(SwiftGenerator(schema: new.applying(try Self.lock(schema))).files() == files)
    }

    @Test func newFormatsOfNodesAreNotPublic() throws {
        let copy = try SchemaCopy()
        defer { copy.keep() }
        let before = try LockReader.schema(
            from: String(contentsOf: copy.schemaFolder.appending(path: "schema.lock"), encoding: .utf8), name: "")
        try copy.replace(
            "message RoundMark {\n", with: "message RoundMark {\n// N.\nmessage Note {}\n", in: "raft.proto")
        try copy.replace(
            "message Receipt {\n", with: "message Receipt {\n// N.\nbool note = 99;\n", in: "command.proto")
        let files = try Checkout.schemaFiles().map { String($0.dropFirst("schema/".count)) }
        let built = try Schema(descriptorSet: SchemaFixture.descriptorSet(of: files, in: copy.schemaFolder), root: "")
        for schema in [built.applying(before), built.applying(try Self.lock(built.applying(before)))] {
            #expect(schema.message("RoundMark.Note")?.isInternal == true)
            #expect(schema.message("RoundMark")?.isInternal == false)
            #expect(schema.message("Receipt")?.fields.filter(\.isInternal).map(\.name) == ["note"])
            #expect(schema.message("StatusRequest")?.isInternal == false)
        }
    }

    @Test func newRequestCannotTakeALowNumber() throws {
        let fixture = SchemaFixture(
            "// A.\nmessage ARequest {\noption (schema.native_message) = { protobuf_only: true, right: CONNECT };\n}\n"
                + "// R.\nmessage Request {\n// B.\noneof body {\nARequest a = 15;\n}\n}")
        let error = #expect(throws: SchemaErrors.self) {
            try Schema(descriptorSet: fixture.descriptorSet(), root: "", released: Schema())
        }
        #expect(error?.description.hasSuffix("use 300 or higher") == true)
    }
}
