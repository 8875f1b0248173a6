import Foundation
import TestSupport
import TestTraits
import Testing

@Suite(.exclusive, .realTime("protoc")) struct FreshnessTests {
    /// The paths of all generated files and directories, relative to the repository's root.
    static let generated = [
        "Sources/CDqliteProtocol", "Sources/DqliteProtocol/Generated", "docs/protocol.md", "schema/Generated",
    ]

    @Test func committedFilesMatchTheSchema() throws {
        let copy = try SchemaCopy()
        defer { copy.keep() }
        let result = try Checkout.generate(in: copy)
        try #require(result.status == 0, "\(result.output)")
        // From version 1.5.1 on, protobuf-c orders the members of unions differently than in the committed headers.
        let version = try Checkout.run(["protoc-c", "--version"], in: Checkout.root).output
        let hasSameHeaders = version.contains(/protobuf-c 1\.(4\.|5\.0)/)
        var stale: [String] = []
        for path in Self.generated {
            let made = try Self.files(below: copy.root.appending(path: path))
            let committed = try Self.files(below: Checkout.root.appending(path: path))
            for file in Set(made.keys).union(committed.keys) where made[file] != committed[file] {
                if !hasSameHeaders, file.contains(".pb-c."), made[file] != nil, committed[file] != nil { continue }
                stale.append(file.isEmpty ? path : "\(path)/\(file)")
            }
        }
        #expect(stale.isEmpty, "run `make generate` to update \(stale.sorted().joined(separator: ", "))")
    }

    /// `scripts/generate-oracle` generates the test oracle from the schema. This test does not run that script. It
    /// checks that the oracle's committed descriptors match the schema, and that its files match their checksums.
    @Test func oracleMatchesTheSchema() throws {
        let folder = Checkout.root.appending(path: "Tests/ProtobufOracle/Generated")
        let descriptors = FileManager.default.temporaryDirectory.appending(path: "\(UUID().uuidString).descriptors")
        defer { try? FileManager.default.removeItem(at: descriptors) }
        let protoc = try Checkout.run(
            ["protoc", "-I", "schema", "--descriptor_set_out=\(descriptors.path)"]
                + Checkout.schemaFiles(), in: Checkout.root)
        try #require(protoc.status == 0, "\(protoc.output)")
        let committed = try Data(contentsOf: folder.appending(path: "schema.descriptors"))
        let isFresh = try Data(contentsOf: descriptors) == committed
        #expect(isFresh, "run `make generate` to update the test oracle")

        let sums = try String(contentsOf: folder.appending(path: "SHA256SUMS"), encoding: .utf8)
        let listed = sums.split(separator: "\n").compactMap { $0.split(separator: "/").last.map(String.init) }
        let present = try FileManager.default.contentsOfDirectory(atPath: folder.path)
        #expect(Set(listed) == Set(present).subtracting(["SHA256SUMS"]).union(["AllMessages.swift"]))
        let check = try Checkout.run(
            ["sha256sum", "--check", "--quiet", "Tests/ProtobufOracle/Generated/SHA256SUMS"], in: Checkout.root)
        #expect(check.status == 0, "run `make generate` to update the test oracle\n\(check.output)")
    }

    /// The generated files must be the same on every machine.
    @Test func generatedFilesContainNoLocalPaths() throws {
        let copy = try SchemaCopy()
        defer { copy.keep() }
        let result = try Checkout.generate(in: copy)
        try #require(result.status == 0, "\(result.output)")
        let places = [copy.root.path, Checkout.root.path, NSTemporaryDirectory()].map { Data($0.utf8) }
        for path in Self.generated {
            for (file, content) in try Self.files(below: copy.root.appending(path: path)) {
                for place in places { #expect(content.range(of: place) == nil, "\(path)/\(file)") }
            }
        }
    }

    /// Returns the content of each file in a directory, keyed by relative path. If `url` is a file, the only key is "".
    private static func files(below url: URL) throws -> [String: Data] {
        var isFolder: ObjCBool = false
        guard FileManager.default.fileExists(atPath: url.path, isDirectory: &isFolder) else { return [:] }
        guard isFolder.boolValue else { return ["": try Data(contentsOf: url)] }
        var files: [String: Data] = [:]
        for path in try FileManager.default.subpathsOfDirectory(atPath: url.path) {
            let file = url.appending(path: path)
            guard FileManager.default.fileExists(atPath: file.path, isDirectory: &isFolder), !isFolder.boolValue else {
                continue
            }
            files[path] = try Data(contentsOf: file)
        }
        return files
    }
}

extension Checkout {
    /// Generates all files from a copy of the schema, and writes them to the copy's directory.
    static func generate(in copy: SchemaCopy) throws -> (status: Int32, output: String) {
        for folder in ["Sources/DqliteProtocol", "docs"] {
            try FileManager.default.createDirectory(
                at: copy.root.appending(path: folder), withIntermediateDirectories: true)
        }
        return try Self.run(
            ["scripts/generate", "--root", copy.root.path, "--generator", BuiltProgram.url("ProtocolGenerator").path],
            in: Self.root)
    }
}
