import DqliteFraming
import DqliteProtocol
import NIOCore

enum ControlClientError: Error, CustomStringConvertible {
    case closed
    case timeout
    case failure(code: UInt64, message: String)
    case unexpected

    var description: String {
        switch self {
        case .closed: "the connection was closed"
        case .timeout: "no response in time"
        case .failure(_, let message): message
        case .unexpected: "unexpected type of response"
        }
    }
}

/// Sends requests to another node in the dqlite encoding, one at a time.
final class ControlClient: Sendable {
    private let channel: any Channel
    private let handler: NIOLoopBound<ResponseHandler>

    private init(channel: any Channel, handler: NIOLoopBound<ResponseHandler>) {
        self.channel = channel
        self.handler = handler
    }

    static func connect(
        to address: String, dial: DqliteNodeConfiguration.Dial, on eventLoop: any EventLoop
    ) async throws -> ControlClient {
        try await dial(address, eventLoop).flatMapThrowing { channel in
            let handler = ResponseHandler()
            try channel.pipeline.syncOperations.addHandler(handler)
            var preface = channel.allocator.buffer(capacity: 8)
            preface.writeInteger(Preface.dqlite, endianness: .little)
            channel.writeAndFlush(preface, promise: nil)
            return ControlClient(channel: channel, handler: NIOLoopBound(handler, eventLoop: eventLoop))
        }.get()
    }

    func close() { self.channel.close(promise: nil) }

    /// Sends a request in the newest revision that the other node supports, and returns the response. Closes the
    /// connection if the task is canceled.
    ///
    /// - Throws: ``ControlClientError``, or the error of the connection.
    func call<Request: AnyRequestWithResponse>(_ request: Request, timeout: TimeAmount) async throws -> Request.Response
    {
        var revision = request.fullRevision
        while true {
            do {
                return try await self.call(request, revision: revision, timeout: timeout)
            } catch ControlClientError.failure(_, FailureResponse.unknownRevision)
                where revision > request.lowestRevision
            {
                revision -= 1
            }
        }
    }

    private func call<Request: AnyRequestWithResponse>(
        _ request: Request, revision: UInt8, timeout: TimeAmount
    ) async throws -> Request.Response {
        var frame = self.channel.allocator.buffer(capacity: 128)
        try frame.writeDqliteRequest(request, revision: revision)
        let promise = self.channel.eventLoop.makePromise(of: DqliteFrame.self)
        self.channel.eventLoop.execute { [frame] in
            self.handler.value.expect(promise, timeout: timeout, eventLoop: self.channel.eventLoop)
            self.channel.writeAndFlush(frame, promise: nil)
        }
        let response = try await withTaskCancellationHandler {
            try await promise.futureResult.get()
        } onCancel: {
            self.close()
        }
        let kind = AnyResponseKind(code: response.header.code)
        if kind == .failure {
            let failure: FailureResponse = try response.body.dqliteMessage()
            throw ControlClientError.failure(code: failure.code, message: failure.message)
        }
        guard kind == Request.Response.anyKind else { throw ControlClientError.unexpected }
        return try response.body.dqliteMessage(revision: request.responseRevision ?? response.header.revision)
    }
}
