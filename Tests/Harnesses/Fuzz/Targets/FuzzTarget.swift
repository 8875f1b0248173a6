import DqliteProtocol
public import DqliteWire

/// A defect that a fuzz target found.
public struct FuzzFinding: Error, CustomStringConvertible {
    public var description: String

    init(_ description: String) { self.description = description }
}

/// A group of decoders that are tested with arbitrary bytes.
///
/// The first byte of an input selects a message in ``messages``, and the second byte selects its revision. Both are
/// taken modulo the number of choices. The remaining bytes are decoded.
///
/// A decoder must not trap or read out of bounds, which the sanitizer detects. If the bytes decode to a message, that
/// message must encode to bytes that decode to the same message.
public enum FuzzTarget: String, CaseIterable, Sendable {
    /// Bodies of requests in the dqlite encoding, as structures and views.
    case requests
    /// Bodies of responses in the dqlite encoding. Rows are read as structures and with cursors.
    case responses
    /// All other messages in the dqlite encoding: messages between nodes, commands, snapshots, and files.
    case storage
    /// All messages in the protobuf encoding, including envelopes, views, and cursors.
    case protobuf

    /// The messages that this target decodes.
    public var messages: [any WireMessage.Type] {
        switch self {
        case .requests: Self.requestMessages
        case .responses: Self.responseMessages
        case .storage: Self.storageMessages
        case .protobuf: Self.protobufMessages
        }
    }

    private static let dqliteMessages = allMessages.filter { !($0 is any ProtobufOnlyMessage.Type) }
    private static let requestMessages = dqliteMessages.filter { $0 is any RequestMessage.Type }
    private static let responseMessages = dqliteMessages.filter { $0 is any ResponseMessage.Type }
    private static let storageMessages = dqliteMessages.filter { message in
        message is any DqliteMessage.Type
            && !(requestMessages + responseMessages).contains { $0 == message }
    }
    private static let protobufMessages = allMessages.filter { $0 is any ProtobufMessage.Type }

    /// Returns an input that decodes `bytes` as a message, or `nil` if this target does not decode that message.
    public func input(_ message: any WireMessage.Type, revision: UInt8, bytes: [UInt8]) -> [UInt8]? {
        guard let index = self.messages.firstIndex(where: { $0 == message }) else { return nil }
        return [UInt8(index), revision] + bytes
    }

    /// Decodes an input.
    ///
    /// - Throws: ``FuzzFinding`` if there is a defect. Input that is not a valid message is not a defect.
    public func run(_ input: UnsafeRawBufferPointer) throws {
        guard input.count >= 2 else { return }
        let message = self.messages[Int(input[0]) % self.messages.count]
        // Copy the bytes into memory of exactly their size, so that the sanitizer detects a read beyond their end.
        let copy = UnsafeMutableRawBufferPointer.allocate(byteCount: input.count - 2, alignment: 1)
        defer { copy.deallocate() }
        copy.copyMemory(from: UnsafeRawBufferPointer(rebasing: input[2...]))
        let bytes = UnsafeRawBufferPointer(copy)

        switch self {
        case .protobuf:
            guard let message = message as? any ProtobufMessage.Type else { return }
            try checkProtobuf(message, bytes)
            try checkProtobufViews(message, bytes)
        default:
            guard let message = message as? any DqliteMessage.Type else { return }
            let revision = input[1] % (message.highestRevision + 1)
            try checkDqlite(message, revision: revision, bytes)
            try checkDqliteViews(message, revision: revision, bytes)
        }
    }
}

func checkDqlite<Message: DqliteMessage>(
    _: Message.Type, revision: UInt8, _ bytes: UnsafeRawBufferPointer
) throws {
    guard let message = try? decodeDqlite(Message.self, revision: revision, bytes).message else { return }
    guard let encoded = try? message.dqliteBytes(revision: revision) else {
        throw FuzzFinding("\(Message.messageName), revision \(revision): cannot encode the decoded message")
    }
    let again = encoded.withUnsafeBytes { try? decodeDqlite(Message.self, revision: revision, $0) }
    guard let again else {
        throw FuzzFinding("\(Message.messageName), revision \(revision): cannot decode the encoded message")
    }
    guard again.read == encoded.count else {
        throw FuzzFinding("\(Message.messageName), revision \(revision): reads fewer bytes than it wrote")
    }
    // Compare bytes instead of values, because NaN is not equal to itself.
    guard (try? again.message.dqliteBytes(revision: revision)) == encoded else {
        throw FuzzFinding("\(Message.messageName), revision \(revision): encodes to different bytes the second time")
    }
}

func decodeDqlite<Message: DqliteMessage>(
    _: Message.Type, revision: UInt8, _ bytes: UnsafeRawBufferPointer
) throws(WireError) -> (message: Message, read: Int) {
    var reader = WordReader(bytes, message: Message.messageName)
    let message = try Message(dqlite: &reader, revision: revision)
    return (message, reader.offset)
}

func checkProtobuf<Message: ProtobufMessage>(
    _: Message.Type, _ bytes: UnsafeRawBufferPointer
) throws {
    guard let message = try? decodeProtobuf(Message.self, bytes) else { return }
    let encoded = message.protobufBytes()
    guard let again = encoded.withUnsafeBytes({ try? decodeProtobuf(Message.self, $0) }) else {
        throw FuzzFinding("\(Message.messageName), protobuf: cannot decode the encoded message")
    }
    guard again.protobufBytes() == encoded else {
        throw FuzzFinding("\(Message.messageName), protobuf: encodes to different bytes the second time")
    }
}

func decodeProtobuf<Message: ProtobufMessage>(
    _: Message.Type, _ bytes: UnsafeRawBufferPointer
) throws(WireError) -> Message {
    var reader = ProtobufReader(bytes, message: Message.messageName)
    return try Message(protobuf: &reader)
}
