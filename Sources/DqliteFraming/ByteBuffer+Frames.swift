public import DqliteProtocol
public import DqliteWire
public import NIOCore

extension ByteBuffer {
    /// Appends a request as a frame in the dqlite encoding.
    ///
    /// - Throws: ``WireEncodingError`` if the dqlite encoding cannot represent the message. In that case, the buffer is
    ///   unchanged.
    @inlinable
    package mutating func writeDqliteRequest<Message: RequestMessage>(
        _ message: Message, revision: UInt8 = 0
    ) throws(WireEncodingError) {
        try self.writeDqliteFrame(message, code: Message.kind.code, revision: revision, headerRevision: revision)
    }

    /// Appends a response as a frame in the dqlite encoding.
    ///
    /// Omits fields that the revision lacks, because the client does not know them.
    ///
    /// - Parameter revision: The revision that the client requested. If the response has no revision that high, its
    ///   highest revision is used.
    /// - Throws: ``WireEncodingError`` if the dqlite encoding cannot represent the message. In that case, the buffer is
    ///   unchanged.
    @inlinable
    package mutating func writeDqliteResponse<Message: ResponseMessage>(
        _ message: Message, revision: UInt8 = 0
    ) throws(WireEncodingError) {
        let revision = min(revision, Message.highestRevision)
        try self.writeDqliteFrame(
            message.reduced(to: revision), code: Message.kind.code, revision: revision,
            headerRevision: Message.revisionIsInHeader ? revision : 0)
    }

    @inlinable
    mutating func writeDqliteFrame<Message: DqliteMessage>(
        _ message: Message, code: UInt8?, revision: UInt8, headerRevision: UInt8
    ) throws(WireEncodingError) {
        guard let code else { throw WireEncodingError(.protobufOnly, field: Message.messageName) }
        let size = try message.dqliteEncodedSize(revision: revision)
        guard size % 8 == 0 else { throw WireEncodingError(.notWholeWords, field: Message.messageName) }
        guard size / 8 <= UInt32.max else { throw WireEncodingError(.messageTooLarge, field: "FrameHeader.bodyWords") }
        let header = FrameHeader(bodyWords: UInt32(size / 8), code: code, revision: headerRevision)
        self.writeWithUnsafeMutableBytes(minimumWritableBytes: FrameHeader.size + size) { memory in
            var writer = WordWriter(memory)
            header.encode(into: &writer)
            message.encodeDqlite(into: &writer, revision: revision)
            return writer.count
        }
    }

    /// Appends a message in the protobuf encoding, preceded by its length as a varint.
    @inlinable
    package mutating func writeEnvelope(_ message: some ProtobufMessage) {
        let size = message.protobufEncodedSize
        self.writeWithUnsafeMutableBytes(minimumWritableBytes: lengthDelimitedSize(size)) { memory in
            var writer = ProtobufWriter(memory)
            writer.varint(UInt64(size))
            message.encodeProtobuf(into: &writer)
            return writer.count
        }
    }

    /// Decodes the readable bytes as the body of a message in the dqlite encoding.
    @inlinable
    package func dqliteMessage<Message: DqliteMessage>(
        _: Message.Type = Message.self, revision: UInt8 = 0
    ) throws(WireError) -> Message {
        try self.withReadableMemory { bytes throws(WireError) in
            var reader = WordReader(bytes, message: Message.messageName)
            return try Message(dqlite: &reader, revision: revision)
        }
    }

    /// Decodes the readable bytes as a message in the protobuf encoding.
    @inlinable
    package func protobufMessage<Message: ProtobufMessage>(
        _: Message.Type = Message.self
    ) throws(WireError) -> Message {
        try self.withReadableMemory { bytes throws(WireError) in
            var reader = ProtobufReader(bytes, message: Message.messageName)
            return try Message(protobuf: &reader)
        }
    }

    /// Calls `body` with the readable bytes, like `withUnsafeReadableBytes`, but with typed throws.
    @inlinable
    package func withReadableMemory<Result, Failure: Error>(
        _ body: (UnsafeRawBufferPointer) throws(Failure) -> Result
    ) throws(Failure) -> Result {
        // NIO's method rethrows errors without their type, so return the error as a value.
        let result = self.withUnsafeReadableBytes { bytes -> Swift.Result<Result, Failure> in
            do throws(Failure) { return .success(try body(bytes)) } catch { return .failure(error) }
        }
        return try result.get()
    }
}
