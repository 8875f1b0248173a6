import Foundation
import TestSupport
import TestTraits
import Testing

@testable import ProtocolGenerator

/// Changes the protocol in a copy of the schema, as docs/changing-the-protocol.md describes: edit, check, generate,
/// and use.
@Suite(.exclusive, .realTime("the compiler")) struct SchemaEvolutionTests {
    /// Runs `scripts/check-schema` on a copy.
    private func check(_ copy: SchemaCopy, _ options: String...) throws -> (status: Int32, output: String) {
        try Checkout.run(
            [
                "scripts/check-schema", "--root", copy.root.path, "--generator",
                BuiltProgram.url("ProtocolGenerator").path,
            ] + options,
            in: Checkout.root)
    }

    private func recordedCopy() throws -> SchemaCopy {
        let copy = try SchemaCopy(of: .fixture)
        #expect(try self.check(copy, "--record").status == 0)
        return copy
    }

    /// Adds a native field, a protobuf-only field, and a request to the schema.
    private func grow(_ copy: SchemaCopy) throws {
        try copy.replace("{ response: 2 };", with: "{ response: 2, revision: 1 };", in: "client.proto")
        try copy.replace("{ request: 1, ", with: "{ request: 1, revision: 1, ", in: "client.proto")
        let timeout = "  uint64 heartbeat_timeout = 1 [(schema.native) = { form: WORD }];\n"
        try copy.replace(
            timeout,
            with: timeout + "  // Version of the node.\n"
                + "  string version = 100 [(schema.native) = { form: TEXT, since: 1 }];\n",
            in: "client.proto")
        try copy.replace(
            "  WriteOutcome outcome = 3;\n",
            with:
                "  WriteOutcome outcome = 3;\n  // Byte offset of the error in the SQL text, plus one.\n"
                + "  uint32 sql_offset = 100;\n",
            in: "client.proto")
        try copy.replace(
            "// The request failed.\n",
            with: """
                // Sends a word to the node.
                message EchoRequest {
                  option (schema.native_message) = { request: 250, answers: "EmptyResponse", right: CONNECT };

                  // The word.
                  string word = 1 [(schema.native) = { form: TEXT }];
                }

                // The request failed.

                """,
            in: "client.proto")
        try copy.replace(
            "    WeightRequest weight = 39;\n", with: "    WeightRequest weight = 39;\n    EchoRequest echo = 270;\n",
            in: "envelope.proto")
    }

    @Test func schemaIsCompatibleWithTheReleasedSchema() throws {
        let copy = try SchemaCopy()
        let result = try self.check(copy)
        #expect(result.status == 0, "\(result.output)")
        #expect(!result.output.contains("warning:"), "\(result.output)")
    }

    @Test func additionsAreAcceptedAndReported() throws {
        let copy = try self.recordedCopy()
        #expect(try self.check(copy).output == "The schema is compatible with schema/Released.\n")
        try self.grow(copy)
        let result = try self.check(copy)
        #expect(result.status == 0, "\(result.output)")
        for (line, token, note) in [
            ("string version = 100", "version", "field 100 of WelcomeResponse, `version`, is new"),
            ("uint32 sql_offset = 100", "sql_offset", "field 100 of FailureResponse, `sql_offset`, is new"),
            ("message EchoRequest", "EchoRequest", "EchoRequest, request 250, is new"),
        ] {
            let position = try copy.position(of: token, in: line, of: "client.proto")
            #expect(result.output.contains("\(position): note: \(note)\n"), "\(result.output)")
        }
        #expect(try self.check(copy, "--record").status == 0)
        #expect(try self.check(copy).output == "The schema is compatible with schema/Released.\n")
    }

    @Test func invalidSchemaIsNotRecorded() throws {
        let copy = try SchemaCopy(of: .fixture)
        try copy.replace("    // SQLite TEXT.\n", with: "", in: "value.proto")
        let recording = try self.check(copy, "--record")
        #expect(recording.status == 1 && recording.output.contains("has no comment"), "\(recording.output)")
        let result = try self.check(copy)
        #expect(result.status == 1 && result.output.contains("schema/Released/dqlite is missing"), "\(result.output)")
    }

    @Test func recordingRemovesTheFilesThatTheSchemaLacks() throws {
        let copy = try self.recordedCopy()
        let file = "schema/Released/dqlite/gone.proto"
        try Data("nonsense".utf8).write(to: copy.root.appending(path: file))
        let result = try self.check(copy)
        #expect(result.status == 1 && result.output.contains("\(file):1:1: error: "), "\(result.output)")
        #expect(try self.check(copy, "--record").status == 0)
        #expect(try self.check(copy).status == 0)
    }

    @Test func incompatibleChangesAreRejected() throws {
        let copy = try self.recordedCopy()
        try copy.replace(
            "uint64 flags = 2 [(schema.native) = { form: WORD }];",
            with: "uint32 flags = 2 [(schema.native) = { form: HALF, padding: 4 }];", in: "client.proto")
        let result = try self.check(copy)
        #expect(result.status == 1)
        let position = try copy.position(of: "uint32", in: "uint32 flags = 2", of: "client.proto")
        #expect(
            result.output.contains(
                "\(position): error: field 2 of OpenRequest changed from `uint64 flags` (WORD) "
                    + "to `uint32 flags` (HALF, padding 4); a field must keep its type\n"), "\(result.output)")
    }

    @Test func renameIsAWarningUnlessStrict() throws {
        let copy = try self.recordedCopy()
        try copy.replace("string vfs = 3", with: "string file_system = 3", in: "client.proto")
        let position = try copy.position(of: "file_system", in: "string file_system = 3", of: "client.proto")
        let lenient = try self.check(copy)
        #expect(lenient.status == 0)
        #expect(lenient.output.contains("\(position): warning: field 3 of OpenRequest"), "\(lenient.output)")
        let strict = try self.check(copy, "--strict")
        #expect(strict.status == 1)
        #expect(strict.output.contains("\(position): error: field 3 of OpenRequest"), "\(strict.output)")
    }

    /// A rename can hide a reused number, and a released version may still need a removed definition. Therefore,
    /// `make check-schema` rejects both until they are recorded, so that reviewers see them.
    @Test func makeCheckSchemaIsStrict() throws {
        let result = try Checkout.run(["make", "-n", "check-schema"], in: Checkout.root)
        #expect(result.output.contains("scripts/check-schema --strict"), "\(result.output)")
        let copy = try self.recordedCopy()
        try copy.replace("  uint64 timeout_ms = 3;", with: "  reserved 3;", in: "envelope.proto")
        try copy.replace(
            "  // Time limit for the request in milliseconds, counted from its arrival at the node.\n",
            with: "", in: "envelope.proto")
        let lenient = try self.check(copy)
        #expect(lenient.status == 0)
        #expect(lenient.output.contains("warning: field 3 of Request, `uint64 timeout_ms`"), "\(lenient.output)")
        #expect(try self.check(copy, "--strict").status == 1)
    }

    @Test func errorsContainThePosition() throws {
        let copy = try SchemaCopy(of: .fixture)
        try copy.replace(
            "string vfs = 3 [(schema.native) = { form: TEXT }];",
            with: "string vfs = 3 [(schema.native) = { form: WORD }];",
            in: "client.proto")
        let result = try Checkout.generate(in: copy)
        #expect(result.status != 0)
        #expect(
            result.output.contains(
                "\(try copy.position(of: "(schema.native)", in: "string vfs = 3", of: "client.proto")): error: "))
    }

    /// protoc prints paths relative to `schema/`, and omits the position if a field uses a reserved number.
    /// `scripts/describe-schema` corrects both.
    @Test(arguments: [
        ("double real = 2", "double real = 7", "real", "Field \"real\" uses reserved number 7."),
        ("double real = 2", "duble real = 2", "duble", "\"duble\" is not defined."),
    ])
    func errorsOfProtocContainThePosition(old: String, new: String, token: String, error: String) throws {
        let copy = try SchemaCopy(of: .fixture)
        try copy.replace(old, with: new, in: "value.proto")
        // Newer versions of protoc point to the reserved number instead of the field.
        let positions = try [
            copy.position(of: token, in: new, of: "value.proto"),
            copy.position(of: "6", in: "reserved 6 to 8", of: "value.proto"),
        ]
        for result in try [Checkout.generate(in: copy), self.check(copy)] {
            #expect(result.status != 0)
            #expect(positions.contains { result.output.contains("\($0): error: \(error)\n") }, "\(result.output)")
        }
    }

    /// This test compiles hand-written code that depends on the real schema, so it edits a copy of that schema instead
    /// of the fixture. The additions have high numbers, so that they do not collide with numbers in the real schema.
    @Test(.fullSizeOnly) func changesReachTheGeneratedCodeAndTheDocumentation() throws {
        let copy = try SchemaCopy()
        defer { copy.keep() }
        try self.grow(copy)
        let result = try Checkout.generate(in: copy)
        try #require(result.status == 0, "\(result.output)")

        let reference = try String(contentsOf: copy.root.appending(path: "docs/protocol.md"), encoding: .utf8)
        #expect(reference.contains("| 250 | [EchoRequest](#echorequest) | 0 | [EmptyResponse](#emptyresponse) |"))
        #expect(
            reference.contains("| 8 | `TEXT` | `version` | 100, `string` | Version of the node. *Since revision 1.* |"))

        try SchemaEvolutionProgram(root: copy.root).buildAndRun()
    }
}

/// Compiles the generated modules without SwiftPM, because `swift build` would wait for the surrounding `swift test`.
/// Then runs a program that uses the additions.
private struct SchemaEvolutionProgram {
    let root: URL

    private static let swiftOptions =
        ["-swift-version", "6", "-wmo", "-Onone"]
        + ["ExistentialAny", "InternalImportsByDefault", "MemberImportVisibility", "NonisolatedNonsendingByDefault"]
        .flatMap { ["-enable-upcoming-feature", $0] }

    func buildAndRun() throws {
        try self.module("DqliteWire", sources: [Checkout.root.appending(path: "Sources/DqliteWire")])
        // Use the hand-written files of the checkout and the generated files of the copy.
        let written = Checkout.root.appending(path: "Sources/DqliteProtocol")
        let folders = try FileManager.default.contentsOfDirectory(at: written, includingPropertiesForKeys: nil)
            .filter { $0.lastPathComponent != "Generated" }
        try self.module(
            "DqliteProtocol", sources: folders + [self.root.appending(path: "Sources/DqliteProtocol/Generated")])

        let bindings = self.root.appending(path: "Sources/CDqliteProtocol")
        let include = bindings.appending(path: "include").path
        let sources = try Self.files(in: [bindings], ending: ".c")
        try self.run(["clang", "-Wall", "-Werror", "-c", "-I", include] + sources)

        let main = Checkout.root.appending(path: "Tests/GeneratorTests/SchemaEvolutionProgram.txt")
        try Data(contentsOf: main).write(to: self.root.appending(path: "main.swift"))
        let objects = try Self.files(in: [self.root], ending: ".o")
        try self.run(
            ["swiftc"] + Self.swiftOptions + ["-I", ".", "-I", include, "main.swift"] + objects
                + ["-lprotobuf-c", "-o", "program"])
        try self.run(["./program"])
    }

    private func module(_ name: String, sources: [URL]) throws {
        try self.run(
            ["swiftc"] + Self.swiftOptions + ["-parse-as-library", "-module-name", name, "-I", "."]
                + ["-package-name", "swift-dqlite"]
                + ["-emit-module", "-emit-module-path", "\(name).swiftmodule", "-c", "-o", "\(name).o"]
                + Self.files(in: sources, ending: ".swift"))
    }

    private func run(_ command: [String]) throws {
        let result = try Checkout.run(command, in: self.root)
        try #require(result.status == 0, "\(command.joined(separator: " "))\n\(result.output)")
    }

    /// Returns the paths of all files whose names end with `ending`. Searches directories recursively.
    private static func files(in places: [URL], ending: String) throws -> [String] {
        try places.flatMap { place -> [String] in
            var isFolder: ObjCBool = false
            guard FileManager.default.fileExists(atPath: place.path, isDirectory: &isFolder), isFolder.boolValue else {
                return place.path.hasSuffix(ending) ? [place.path] : []
            }
            return try FileManager.default.subpathsOfDirectory(atPath: place.path).filter { $0.hasSuffix(ending) }
                .sorted()
                .map { place.appending(path: $0).path }
        }
    }
}
