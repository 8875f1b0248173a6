import DqliteFraming
import DqliteProtocol
import DqliteWire
import NIOCore
import Testing

@testable import DqliteClient

/// Encodes a response as a frame.
func frame(_ body: Response.Body, to requestID: UInt64 = 2, in encoding: WireEncoding) throws -> ByteBuffer {
    var buffer = ByteBuffer()
    guard encoding == .dqlite else {
        buffer.writeEnvelope(Response(requestID: requestID, body: body))
        return buffer
    }
    let hasTail = (body.message as? StatementResponse).map { $0.tailOffset > 0 } ?? false
    let message = try #require(Response(body: body).body).message
    try buffer.writeDqliteResponse(message, revision: message is ServersResponse || hasTail ? 1 : 0)
    return buffer
}

/// Returns a part of a result with one column, "n".
func part(_ numbers: some Sequence<Int>, more: Bool = false, named names: [String] = ["n"]) -> Response.Body {
    .rows(RowsResponse(columns: names, values: numbers.map { .integer(Int64($0)) }, more: more))
}

/// Returns a failure response.
func failure(_ code: UInt64, _ message: String, _ outcome: WriteOutcome = .unspecified) -> Response.Body {
    .failure(FailureResponse(code: code, message: message, outcome: outcome))
}

/// A request as the node receives it.
struct ReceivedRequest: Sendable {
    var requestID: UInt64
    var sessionID: UInt64
    var window: UInt64
    var timeoutMilliseconds: UInt64
    var isInTransaction = false
    /// The revision in the dqlite encoding.
    var revision: UInt8 = 0
    var body: Request.Body
}

/// Removes all complete requests from the buffer and returns them.
func takeRequests(from buffer: inout ByteBuffer, encoding: WireEncoding) throws -> [ReceivedRequest] {
    var requests: [ReceivedRequest] = []
    switch encoding {
    case .dqlite:
        var decoder = DqliteFrameDecoder(maximumBodySize: 1 << 26)
        while let frame = try decoder.decode(buffer: &buffer) {
            guard let message = RequestKind(code: frame.header.code)?.message else {
                throw DqliteError(.protocolViolation, message: "request \(frame.header.code)")
            }
            let body = try frame.body.withReadableMemory { bytes throws(WireError) in
                var reader = WordReader(bytes, message: message.messageName)
                return try message.init(dqlite: &reader, revision: frame.header.revision).body
            }
            requests.append(
                ReceivedRequest(
                    requestID: 0, sessionID: 0, window: 0, timeoutMilliseconds: 0, revision: frame.header.revision,
                    body: body))
        }
    case .protobuf:
        var decoder = EnvelopeDecoder(maximumSize: 1 << 26)
        while let envelope = try decoder.decode(buffer: &buffer) {
            let request = try envelope.protobufMessage(Request.self)
            guard let body = request.body else { throw DqliteError(.protocolViolation, message: "no body") }
            requests.append(
                ReceivedRequest(
                    requestID: request.requestID, sessionID: request.sessionID, window: request.window,
                    timeoutMilliseconds: request.timeoutMilliseconds, isInTransaction: request.inTransaction,
                    body: body))
        }
    }
    return requests
}

/// The arguments of tests that run with both encodings.
let bothEncodings: [WireEncoding] = [.dqlite, .protobuf]

extension WireEncoding {
    var configured: DqliteConnectionConfiguration.Encoding { self == .dqlite ? .dqlite : .protobuf }
}
