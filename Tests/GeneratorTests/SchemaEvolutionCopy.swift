import Foundation
import Testing

@testable import ProtocolGenerator

/// A copy of a schema in its own directory, which a test can edit.
final class SchemaCopy {
    enum Source {
        /// The schema of this repository.
        case repository
        /// The partial schema in `Tests/GeneratorTests/Schema`. Tests that edit a schema use it, so that they do not
        /// depend on the current content of the real schema.
        case fixture
    }

    let root: URL
    var schemaFolder: URL { self.root.appending(path: "schema") }

    init(of source: Source = .repository) throws {
        self.root = FileManager.default.temporaryDirectory.appending(path: "schema-\(UUID().uuidString)")
        try FileManager.default.createDirectory(at: self.root, withIntermediateDirectories: true)
        let schema = Checkout.root.appending(path: "schema")
        switch source {
        case .repository: try self.copyFiles(of: schema)
        case .fixture:
            let fixture = Checkout.root.appending(path: "Tests/GeneratorTests/Schema")
            try self.copyFiles(of: fixture)
            let options = "dqlite/options.proto"
            try Data(contentsOf: schema.appending(path: options)).write(to: self.schemaFolder.appending(path: options))
        }
    }

    /// Copies only the content. `copyItem` also copies the owner, which fails if the checkout belongs to another user.
    private func copyFiles(of folder: URL) throws {
        for path in try FileManager.default.subpathsOfDirectory(atPath: folder.path(percentEncoded: false)) {
            let (source, copy) = (folder.appending(path: path), self.schemaFolder.appending(path: path))
            if try source.resourceValues(forKeys: [.isDirectoryKey]).isDirectory == true { continue }
            try FileManager.default.createDirectory(
                at: copy.deletingLastPathComponent(), withIntermediateDirectories: true)
            try Data(contentsOf: source).write(to: copy)
        }
    }

    deinit { try? FileManager.default.removeItem(at: self.root) }

    /// Keeps this copy alive, because its directory is removed when the copy is deallocated. If a test uses only the
    /// path, call this in a `defer` statement.
    func keep() {}

    func text(of file: String) throws -> String {
        try String(contentsOf: self.schemaFolder.appending(path: "dqlite/\(file)"), encoding: .utf8)
    }

    /// Replaces a string that must occur exactly once in a schema file.
    func replace(_ old: String, with new: String, in file: String) throws {
        let text = try self.text(of: file)
        let parts = text.components(separatedBy: old)
        try #require(parts.count == 2, "\(file) contains \"\(old)\" \(parts.count - 1) times")
        let url = self.schemaFolder.appending(path: "dqlite/\(file)")
        try parts.joined(separator: new).write(to: url, atomically: true, encoding: .utf8)
    }

    /// Returns the position of `token` in the only line that contains `line`.
    func position(of token: String, in line: String, of file: String) throws -> SourcePosition {
        let lines = try self.text(of: file).components(separatedBy: "\n")
        let indices = lines.indices.filter { lines[$0].contains(line) }
        let index = try #require(
            indices.count == 1 ? indices[0] : nil, "\(file) contains \"\(line)\" \(indices.count) times")
        let column = try #require(lines[index].components(separatedBy: token).first).utf8.count + 1
        return SourcePosition(file: "schema/dqlite/\(file)", line: index + 1, column: column)
    }

    /// Returns the schema in its current state.
    func schema() throws -> Schema { try Schema(descriptorSet: self.descriptorSet(), root: "schema") }

    /// Returns the schema in its current state, as if it had been released.
    func release() throws -> Schema {
        try Schema(descriptorSet: self.descriptorSet(), root: "schema/Released", isReleased: true)
    }

    private func descriptorSet() throws -> [UInt8] {
        let set = self.root.appending(path: "schema.binpb")
        let files = try FileManager.default.contentsOfDirectory(atPath: self.schemaFolder.path + "/dqlite")
        let result = try Checkout.run(
            [
                "protoc", "-I", "schema", "--include_imports", "--include_source_info",
                "--descriptor_set_out=\(set.path)",
            ]
                + files.filter { $0.hasSuffix(".proto") }.sorted().map { "schema/dqlite/\($0)" }, in: self.root)
        try #require(result.status == 0, "\(result.output)")
        return Array(try Data(contentsOf: set))
    }
}

/// The checkout that the tests were built from, and its build products.
enum Checkout {
    static let root = URL(filePath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
        .deletingLastPathComponent()

    /// Returns the paths of the schema's files, relative to the repository's root.
    static func schemaFiles() throws -> [String] {
        try FileManager.default.contentsOfDirectory(atPath: Self.root.appending(path: "schema/dqlite").path)
            .filter { $0.hasSuffix(".proto") }.sorted().map { "schema/dqlite/\($0)" }
    }

    /// Runs a program and returns its exit status and its output, including standard error.
    static func run(_ command: [String], in folder: URL) throws -> (status: Int32, output: String) {
        let process = Process()
        process.executableURL = URL(filePath: "/usr/bin/env")
        process.arguments = command
        process.currentDirectoryURL = folder
        let pipe = Pipe()
        process.standardOutput = pipe
        process.standardError = pipe
        try process.run()
        let output = try pipe.fileHandleForReading.readToEnd() ?? Data()
        process.waitUntilExit()
        return (process.terminationStatus, String(decoding: output, as: UTF8.self))
    }
}
