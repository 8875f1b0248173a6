import Logging
import NIOCore

/// Logs why the node rejects connections and requests, at the rate that ``LogRate`` allows.
final class RejectionLog: Sendable {
    enum Reason: Hashable {
        /// The system could not accept a connection or set its options, or the application's initializer failed.
        case setup
        case tooManyClients
        case tooManyPeers
        /// Too many connections have not sent their first bytes yet.
        case tooManySilent
        /// The handshake has failed with this cause, or only one side uses TLS.
        case tls(String)
        /// The permissions do not allow a request.
        case denied
        /// The certificate of a client expires soon.
        case expiring
    }

    private let logger: Logger
    private let rate = LogRate<Reason>()

    init(logger: Logger) { self.logger = logger }

    func log(_ reason: Reason, now: NIODeadline, metadata: @autoclosure () -> Logger.Metadata) {
        var (kind, subject) = (reason, "")
        // Causes contain names from certificates, so there can be any number of them.
        if case .tls(let cause) = reason { (kind, subject) = (.tls(""), cause) }
        guard let count = self.rate.admit(kind, about: subject, now: now) else { return }
        var metadata = metadata()
        metadata["dqlite.rejected"] = "\(count)"
        switch reason {
        case .setup: self.logger.error("Cannot set up a connection", metadata: metadata)
        case .tooManyClients:
            self.logger.warning("Rejected a client, because the limit for connections is reached", metadata: metadata)
        case .tooManyPeers:
            self.logger.warning(
                "Rejected another node, because the limit for connections from nodes is reached", metadata: metadata)
        case .tooManySilent:
            self.logger.warning("Closed a connection, because too many have sent nothing yet", metadata: metadata)
        case .tls: self.logger.warning("Closed a connection, because TLS has failed", metadata: metadata)
        case .denied: self.logger.warning("Denied a request", metadata: metadata)
        case .expiring: self.logger.warning("The certificate of a client expires soon; renew it", metadata: metadata)
        }
    }
}

/// Reports the errors of a listening socket. NIO closes a connection that it cannot set up, and passes the error to
/// the handlers of the listening socket.
final class AcceptErrorHandler: ChannelInboundHandler {
    typealias InboundIn = any Channel

    private let connections: Connections

    init(connections: Connections) { self.connections = connections }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        self.connections.setupFailed(error, on: context.eventLoop)
    }
}
