import DqliteProtocol
import DqliteWire
import Foundation
import ProtobufOracle
import TestSupport
import TestTraits
import Testing

/// Compares the bytes of every message, in each encoding and revision, with those of earlier versions. These bytes
/// must always remain decodable.
///
/// Each file contains a message as JSON, written by swift-protobuf, and its bytes. If a message has grown since then,
/// another file follows, such as `Server.protobuf.2.txt`, and the newest one contains every field. Set DQLITE_RECORD=1
/// in the environment to write missing files. Existing files are never overwritten.
@Suite(.exclusive) struct GoldenTests {
    static let records = ProcessInfo.processInfo.environment["DQLITE_RECORD"] == "1"
    static let folder = Fixtures.directory.appending(path: "golden")

    @Test(arguments: MessageCase.all)
    func protobufEncodingIsUnchanged(_ message: MessageCase) throws {
        let type = try #require(message.protobufType)
        if Self.records, try Self.files(of: message, "protobuf").isEmpty || !self.missingFields(of: message).isEmpty {
            var random = SeededRandom(name: message.name)
            try self.record(try MessageFactory().bytes(of: message.name, .full, using: &random), message, "protobuf")
        }
        for file in try Self.files(of: message, "protobuf") {
            let (json, bytes) = try Self.read(file)
            #expect(try message.oracle.json(bytes) == json, "\(file.lastPathComponent)")
            let decoded = try type.decode(protobuf: bytes)
            // An earlier file can contain fields whose numbers are now reserved.
            let known = try message.oracle.withoutUnknownFields(bytes)
            #expect(try message.oracle.throughSwiftProtobuf(decoded.protobufBytes()) == known)
        }
        let missing = try self.missingFields(of: message)
        #expect(missing.isEmpty, "no file of \(message.name) contains these fields; set DQLITE_RECORD=1 to write one")
    }

    @Test(arguments: MessageCase.all.filter { $0.dqliteType != nil })
    func dqliteEncodingIsUnchanged(_ message: MessageCase) throws {
        let type = try #require(message.dqliteType)
        for revision in message.revisions {
            let encoding = "dqlite-\(revision)"
            func encodes(_ bytes: [UInt8]) throws -> Bool {
                try type.decode(dqlite: bytes, revision: revision).dqliteBytes(revision: revision) == bytes
            }
            let newest = try Self.files(of: message, encoding).last
            if Self.records, try newest.map({ try !encodes(Self.read($0).bytes) }) ?? true {
                var random = SeededRandom(name: message.name)
                let protobuf = try MessageFactory().bytes(
                    of: message.name, .fullNative(revision: revision), using: &random)
                let value = try #require(message.protobufType).decode(protobuf: protobuf)
                try self.record(
                    try #require(value as? any DqliteMessage).dqliteBytes(revision: revision), message, encoding)
            }
            for file in try Self.files(of: message, encoding) {
                let (json, bytes) = try Self.read(file)
                #expect(try self.json(message, encoding, bytes) == json, "\(file.lastPathComponent)")
            }
            // Check only the newest file, because earlier ones can lack trailing fields, which the encoder writes.
            #expect(try encodes(Self.bytes(of: message, encoding)), "\(message.name), revision \(revision)")
        }
    }

    /// Files of messages and revisions that no longer exist must be deleted, because no test reads them.
    @Test(.disabled(if: records, "the tests are recording files"))
    func everyFileBelongsToAMessage() throws {
        let expected = try MessageCase.all.flatMap { message in
            let revisions = message.dqliteType == nil ? [] : message.revisions.map { "dqlite-\($0)" }
            return try (["protobuf"] + revisions).flatMap { try Self.files(of: message, $0).map(\.lastPathComponent) }
        }
        let files = try FileManager.default.contentsOfDirectory(atPath: Self.folder.path())
        #expect(Set(files) == Set(expected))
    }

    /// Returns the numbers of the fields that the newest file of a message lacks. This skips the members of oneofs,
    /// because their messages have their own files.
    private func missingFields(of message: MessageCase) throws -> Set<Int32> {
        var seen: Set<Int32> = []
        try Self.bytes(of: message, "protobuf").withUnsafeBytes { (memory) throws in
            var reader = ProtobufReader(memory, message: "")
            while let key = try reader.nextKey() {
                seen.insert(Int32(key >> 3))
                try reader.skip(key)
            }
        }
        return try MessageFactory().numbers(of: message.name, oneofs: false).subtracting(seen)
    }

    // MARK: Files

    /// Returns the files of a message, starting with the oldest.
    private static func files(of message: MessageCase, _ encoding: String) throws -> [URL] {
        var files: [URL] = []
        while true {
            let next = Self.file(number: files.count + 1, message, encoding)
            guard FileManager.default.fileExists(atPath: next.path()) else { return files }
            files.append(next)
        }
    }

    private static func file(number: Int, _ message: MessageCase, _ encoding: String) -> URL {
        Self.folder.appending(path: "\(message.name).\(encoding)\(number == 1 ? "" : ".\(number)").txt")
    }

    /// Returns the bytes in the newest file of a message.
    static func bytes(of message: MessageCase, _ encoding: String) throws -> [UInt8] {
        let newest = try Self.files(of: message, encoding).last
        return try Self.read(#require(newest, "set DQLITE_RECORD=1 to write the file of \(message.name)")).bytes
    }

    private static func read(_ file: URL) throws -> (json: String, bytes: [UInt8]) {
        let parts = try String(contentsOf: file, encoding: .utf8).split(separator: "\n\n", maxSplits: 1)
        return (String(parts[0]), Fixtures.bytes(hex: parts.count > 1 ? parts[1] : ""))
    }

    private func record(_ bytes: [UInt8], _ message: MessageCase, _ encoding: String) throws {
        let file = Self.file(number: try Self.files(of: message, encoding).count + 1, message, encoding)
        let text = "\(try self.json(message, encoding, bytes))\n\n\(Fixtures.hex(bytes))\n"
        try FileManager.default.createDirectory(at: Self.folder, withIntermediateDirectories: true)
        try text.write(to: file, atomically: true, encoding: .utf8)
    }

    private func json(_ message: MessageCase, _ encoding: String, _ bytes: [UInt8]) throws -> String {
        guard encoding != "protobuf" else { return try message.oracle.json(bytes) }
        let revision = UInt8(encoding.dropFirst("dqlite-".count))!
        let decoded = try #require(message.dqliteType).decode(dqlite: bytes, revision: revision)
        return try message.oracle.json(try #require(decoded as? any ProtobufMessage).protobufBytes())
    }
}
