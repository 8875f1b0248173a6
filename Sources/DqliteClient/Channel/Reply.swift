package import DqliteProtocol
import DqliteWire
import NIOCore

/// The receiver of a request's response.
package struct Reply: Sendable {
    private enum Base {
        case response(Completion<ReceivedResponse>)
        case parts(ResponseStream)
        case callback(@Sendable (Result<ReceivedResponse, DqliteError>) -> Void)
    }

    private let base: Base

    static func response(_ completion: Completion<ReceivedResponse>) -> Reply { Reply(base: .response(completion)) }
    static func parts(_ stream: ResponseStream) -> Reply { Reply(base: .parts(stream)) }

    /// Returns a reply for a request with a single response, for which no task waits.
    static func calling(_ body: @escaping @Sendable (Result<ReceivedResponse, DqliteError>) -> Void) -> Reply {
        Reply(base: .callback(body))
    }

    /// Whether the task has stopped waiting.
    package var isOver: Bool {
        switch self.base {
        case .response(let completion): completion.isOver
        case .parts(let stream): stream.isAbandoned
        case .callback: false
        }
    }

    /// Marks the request as sent. Returns `false` if it must not be sent, because it was canceled.
    package func markSent() -> Bool {
        switch self.base {
        case .response(let completion): completion.markSent()
        case .parts(let stream): stream.markSent()
        case .callback: true
        }
    }

    /// Delivers a part of a response.
    package func append(_ part: ResultPart, isLast: Bool) {
        if case .parts(let stream) = self.base { stream.append(part, isLast: isLast) }
    }

    /// Ends the request with its last response.
    func succeed(_ response: ReceivedResponse) {
        if case .response(let completion) = self.base { return completion.complete(.success(response)) }
        if case .callback(let body) = self.base { return body(.success(response)) }
        let body = response.decoded.map { ByteBuffer(bytes: $0.message.protobufBytes()) } ?? response.body
        self.append(ResultPart(body: body, wireSize: body.readableBytes), isLast: true)
    }

    /// Ends the request with the response of a node in the same process.
    package func succeed(_ response: Response.Body) {
        self.succeed(ReceivedResponse(encoding: .protobuf, revision: 0, body: ByteBuffer(), decoded: response))
    }

    package func fail(_ error: DqliteError) {
        switch self.base {
        case .response(let completion): completion.complete(.failure(error))
        case .parts(let stream): stream.fail(error)
        case .callback(let body): body(.failure(error))
        }
    }
}
