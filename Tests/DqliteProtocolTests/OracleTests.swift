import DqliteFuzzing
import DqliteProtocol
import DqliteWire
import Foundation
import ProtobufOracle
import TestSupport
import TestTraits
import Testing

/// Compares the encoding of random messages with that of two other protobuf implementations.
@Suite(.exclusive) struct OracleTests {
    static let rounds = sized(5, full: 300)

    /// The other tests do not cover messages that are missing from these lists.
    @Test func oracleContainsEveryMessage() throws {
        let folder = Fixtures.repository.appending(path: "schema/dqlite")
        var names: Set<String> = []
        for file in try FileManager.default.contentsOfDirectory(at: folder, includingPropertiesForKeys: nil)
        where file.pathExtension == "proto" && file.lastPathComponent != "options.proto" {
            for line in try String(contentsOf: file, encoding: .utf8).split(separator: "\n")
            where line.hasPrefix("message ") {
                names.insert(String(line.split(separator: " ")[1]))
            }
        }
        #expect(Set(MessageCase.all.map(\.name)) == names, "run `make generate`")
        #expect(Set(try MessageFactory().names) == names, "run `make generate`")
        #expect(names.count > 50)
    }

    @Test(arguments: MessageCase.all)
    func protobufEncodingMatchesTheOracles(_ message: MessageCase) throws {
        let type = try #require(message.protobufType)
        let factory = try MessageFactory()
        var random = SeededRandom(name: "protobuf \(message.name)")
        for _ in 0..<Self.rounds {
            let bytes = factory.bytes(of: message.name, .random, using: &random)
            // If both oracles reproduce the bytes, the factory creates valid messages.
            try #require(try message.oracle.throughSwiftProtobuf(bytes) == bytes)
            try #require(message.oracle.throughProtobufC(bytes) == bytes)
            // The generated code writes the member of a oneof last, regardless of its field number. The oracle sorts
            // the fields.
            let ours = try type.decode(protobuf: bytes).protobufBytes()
            try #require(try message.oracle.throughSwiftProtobuf(ours) == bytes)
        }
    }

    @Test(arguments: MessageCase.all.filter { $0.dqliteType != nil })
    func dqliteEncodingKeepsEveryField(_ message: MessageCase) throws {
        let type = try #require(message.dqliteType)
        let protobufType = try #require(message.protobufType)
        let factory = try MessageFactory()
        var random = SeededRandom(name: "dqlite \(message.name)")
        for revision in message.revisions {
            for round in 0..<Self.rounds {
                // Use only fields that this encoding contains in this revision, so that none can be lost.
                let content: MessageFactory.Content =
                    round == 0 ? .fullNative(revision: revision) : .native(revision: revision)
                let bytes = factory.bytes(of: message.name, content, using: &random)
                let encoded = try dqliteBytes(protobufType, bytes, revision: revision)
                let decoded = try type.decode(dqlite: encoded, revision: revision)
                let again = try #require(decoded as? any ProtobufMessage).protobufBytes()
                try #require(again == bytes, "revision \(revision)")
                try #require(try decoded.dqliteBytes(revision: revision) == encoded)
            }
        }
    }

    /// If a field that contains a message occurs twice, protobuf merges both messages. Splitting such a field into two
    /// must therefore not change the result.
    @Test(arguments: ["Request", "Response", "Receipt"])
    func splitMessagesAreMerged(_ name: String) throws {
        let message = try #require(MessageCase.all.first { $0.name == name })
        let type = try #require(message.protobufType)
        let factory = try MessageFactory()
        let numbers = factory.singleMessages(of: name)
        var random = SeededRandom(name: "parts \(name)")
        var cuts = 0
        for _ in 0..<10 * Self.rounds {
            let bytes = factory.bytes(of: name, .random, using: &random)
            var parts: [[UInt8]] = []
            for field in try splitFields(bytes) {
                let (key, content) = try field.withUnsafeBytes { memory in
                    var reader = ProtobufReader(memory, message: "")
                    let key = try #require(try reader.nextKey())
                    return (key, key & 7 == 2 ? [UInt8](try reader.bytes()) : [])
                }
                guard numbers.contains(key >> 3), key & 7 == 2 else {
                    parts.append(field)
                    continue
                }
                let inner = try splitFields(content)
                let place = Int.random(in: 0...inner.count, using: &random)
                if place > 0, place < inner.count { cuts += 1 }
                for half in [inner[..<place], inner[place...]] { parts.append(delimited(key, half.flatMap(\.self))) }
            }
            let split = parts.flatMap(\.self)
            try #require(try message.oracle.throughSwiftProtobuf(split) == bytes)
            let ours = try type.decode(protobuf: split).protobufBytes()
            try #require(try message.oracle.throughSwiftProtobuf(ours) == bytes)
        }
        #expect(cuts > sized(0, full: 300))
    }

    /// Fields can arrive in any order and between unknown fields.
    @Test(arguments: MessageCase.all)
    func fieldsAreAcceptedInAnyOrder(_ message: MessageCase) throws {
        let type = try #require(message.protobufType)
        let factory = try MessageFactory()
        var random = SeededRandom(name: "order \(message.name)")
        for _ in 0..<Self.rounds {
            let bytes = factory.bytes(of: message.name, .random, using: &random)
            let fields = try splitFields(bytes)
            let canonical = try message.oracle.throughSwiftProtobuf(fields.shuffled(using: &random).flatMap(\.self))
            guard canonical != bytes || fields.count > 1 else { continue }
            var shuffled = fields.shuffled(using: &random)
            let expected = try message.oracle.throughSwiftProtobuf(shuffled.flatMap(\.self))
            // Field 2000, which no message has, as a varint, as bytes, and as 32 bits.
            for unknown: [UInt8] in [[0x80, 0x7d, 0x96, 0x01], [0x82, 0x7d, 2, 7, 7], [0x85, 0x7d, 1, 2, 3, 4]] {
                shuffled.insert(unknown, at: Int.random(in: 0...shuffled.count, using: &random))
            }
            let ours = try type.decode(protobuf: shuffled.flatMap(\.self)).protobufBytes()
            try #require(try message.oracle.throughSwiftProtobuf(ours) == expected)
        }
    }
}

private func dqliteBytes(_ type: any ProtobufMessage.Type, _ bytes: [UInt8], revision: UInt8) throws -> [UInt8] {
    let message = try type.decode(protobuf: bytes)
    return try #require(message as? any DqliteMessage).dqliteBytes(revision: revision)
}

/// Returns a field with its key and length.
private func delimited(_ key: UInt32, _ content: [UInt8]) -> [UInt8] {
    let size = varintSize(UInt64(key)) + lengthDelimitedSize(content.count)
    return [UInt8](unsafeUninitializedCapacity: size) { memory, count in
        var writer = ProtobufWriter(UnsafeMutableRawBufferPointer(memory))
        writer.varint(UInt64(key))
        content.withUnsafeBytes { writer.bytes($0) }
        count = writer.count
    }
}

/// Returns the fields of a message, including their keys.
private func splitFields(_ bytes: [UInt8]) throws -> [[UInt8]] {
    var fields: [[UInt8]] = []
    var offsets: [Int] = []
    try bytes.withUnsafeBytes { memory in
        var reader = ProtobufReader(memory, message: "")
        while true {
            offsets.append(reader.offset)
            guard let key = try reader.nextKey() else { break }
            try reader.skip(key)
        }
    }
    for (start, end) in zip(offsets, offsets.dropFirst()) where start < end { fields.append(Array(bytes[start..<end])) }
    return fields
}
