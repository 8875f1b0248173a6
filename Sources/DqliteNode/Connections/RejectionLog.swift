import Logging
import NIOCore
import Synchronization

/// Logs why the node rejects connections and requests. Each reason appears at most once in ``interval``, so
/// that clients cannot flood the log.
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

    static let interval = TimeAmount.seconds(10)
    /// The maximum number of reasons in one interval. Causes contain names from certificates, so they are not limited.
    private static let maximumReasons = 16

    private let logger: Logger
    /// When each reason was last logged, and how often it has occurred since then.
    private let history = Mutex<[Reason: (logged: NIODeadline, omitted: Int)]>([:])

    init(logger: Logger) { self.logger = logger }

    func log(_ reason: Reason, now: NIODeadline, metadata: @autoclosure () -> Logger.Metadata) {
        let count = self.history.withLock { history -> Int? in
            if let last = history[reason], now < last.logged + Self.interval {
                history[reason]?.omitted += 1
                return nil
            }
            if case .tls = reason, history.count >= Self.maximumReasons {
                history = history.filter { now < $0.value.logged + Self.interval }
                if history.count >= Self.maximumReasons { return nil }
            }
            return (history.updateValue((now, 0), forKey: reason)?.omitted ?? 0) + 1
        }
        guard let count else { return }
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
