import DqliteEngine
import DqliteFraming
import DqliteProtocol
import NIOCore
import NIOPosix

/// Responds to one request for the status. Any other request closes the connection, so that its client tries the next
/// node, as if this one were down.
final class StatusOnlyHandler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    private let node: NodeState
    private let client: String?
    private var report: (@Sendable () -> NodeReport)?
    private let decoder = NIOSingleStepByteToMessageProcessor(EnvelopeDecoder(maximumSize: 1024))

    init(node: NodeState, client: String?, report: @escaping @Sendable () -> NodeReport) {
        self.node = node
        self.client = client
        self.report = report
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        do {
            try self.decoder.process(buffer: self.unwrapInboundIn(data)) { envelope in
                let request = try envelope.protobufMessage(Request.self)
                guard let body = request.body, case .status = body, let report = self.report.take() else {
                    return context.close(promise: nil)
                }
                let caller = Caller(node: self.node, client: self.client, eventLoop: context.eventLoop)
                NIOThreadPool.singleton.submit { [channel = context.channel] _ in
                    let result = Result { () throws(EngineError) -> Response.Body in
                        try caller.authorize(body)
                        return caller.restricted(.status(StatusResponse(report: report())))
                    }
                    var bytes = ByteBuffer()
                    bytes.writeEnvelope(Response(requestID: request.requestID, body: result.response))
                    channel.writeAndFlush(bytes, promise: nil)
                }
            }
        } catch {
            context.close(promise: nil)
        }
    }

    func errorCaught(context: ChannelHandlerContext, error _: any Error) { context.close(promise: nil) }
}
