import DqliteFraming
import DqliteProtocol
import DqliteWire
import NIOCore

/// How the responses to one request are framed.
enum ResponseFraming: Sendable {
    /// The dqlite encoding, in the revision of the request.
    case dqlite(revision: UInt8)
    /// The protobuf encoding. Responses omit the applied index if it is zero, and contain a commit index if `newest` is
    /// set.
    case protobuf(requestID: UInt64, appliedIndex: UInt64 = 0, newest: NewestIndex? = nil)

    /// The ID of the request, or zero in the dqlite encoding, which has no IDs.
    var requestID: UInt64 { if case .protobuf(let requestID, _, _) = self { requestID } else { 0 } }

    /// Appends a response.
    ///
    /// - Returns: `false` if a Failure was appended, either because `response` is one, or because the encoding cannot
    ///   represent `response`.
    func write(_ response: Response.Body, to buffer: inout ByteBuffer) -> Bool {
        switch self {
        case .dqlite(let revision): return buffer.writeDqliteResponse(response, revision: revision)
        case .protobuf(let requestID, let appliedIndex, let newest):
            var envelope = Response(requestID: requestID, body: response)
            envelope.appliedIndex = appliedIndex
            envelope.commitIndex = newest?.value ?? 0
            buffer.writeEnvelope(envelope)
            if case .failure = response { return false }
            return true
        }
    }

    // MARK: Rows

    /// The number of bytes to keep free in front of rows.
    var headroom: Int {
        switch self {
        case .dqlite: FrameHeader.size
        case .protobuf: RowsEnvelope.headroom
        }
    }

    /// Writes the header of a Rows response into the ``headroom`` bytes at the start of the buffer.
    func writeHeader(to rows: inout ByteBuffer) {
        switch self {
        case .dqlite:
            let bodySize = rows.readableBytes - FrameHeader.size
            let header = FrameHeader(bodyWords: UInt32(bodySize / 8), code: ResponseKind.rows.code!)
            rows.withUnsafeMutableReadableBytes { memory in
                var writer = WordWriter(UnsafeMutableRawBufferPointer(rebasing: memory.prefix(FrameHeader.size)))
                header.encode(into: &writer)
            }
        case .protobuf(let id, let index, let newest):
            RowsEnvelope(requestID: id, appliedIndex: index, newest: newest).write(to: &rows)
        }
    }

    /// Returns the size of a Rows response as it counts toward limits and windows. In the dqlite encoding, this is the
    /// size of its body.
    func size(bodySize: Int) -> Int {
        switch self {
        case .dqlite: bodySize
        case .protobuf(let id, let index, let newest):
            RowsEnvelope(requestID: id, appliedIndex: index, newest: newest).size(bodySize: bodySize)
        }
    }

    /// Returns the size of the largest body that fits into `size` bytes, or a negative number if not even an empty body
    /// fits.
    func largestBody(in size: Int) -> Int {
        switch self {
        case .dqlite: size
        case .protobuf(let id, let index, let newest):
            RowsEnvelope(requestID: id, appliedIndex: index, newest: newest).largestBody(in: size)
        }
    }
}

extension ByteBuffer {
    /// Appends a response in the dqlite encoding, or a Failure if the encoding cannot represent the response.
    ///
    /// - Parameter revision: The revision that the client requested.
    /// - Returns: `true` unless a Failure was appended.
    mutating func writeDqliteResponse(_ response: Response.Body, revision: UInt8 = 0) -> Bool {
        if case .failure(let failure) = response {
            self.writeDqliteFailure(code: failure.code, message: failure.message)
            return false
        }
        do throws(WireEncodingError) {
            try self.writeDqliteResponse(response.message, revision: revision)
            return true
        } catch {
            self.writeDqliteFailure(code: FailureCode.error, message: "\(error)")
            return false
        }
    }

    /// Appends a Failure. Truncates the message at the first NUL, which the dqlite encoding cannot represent. SQLite's
    /// messages can quote SQL that contains one.
    private mutating func writeDqliteFailure(code: UInt64, message: String) {
        let message = String(decoding: message.utf8.prefix { $0 != 0 }, as: UTF8.self)
        // Encoding fails only for text with a NUL.
        try? self.writeDqliteResponse(FailureResponse(code: code, message: message))
    }
}
