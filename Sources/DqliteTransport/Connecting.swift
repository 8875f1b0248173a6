package import DqliteMembership
package import NIOCore
import NIOPosix

/// Opens the connections of a client or a node.
package struct Connector: Sendable {
    /// A program's own way to connect to an address.
    package typealias Dial = @Sendable (_ address: String, _ eventLoop: any EventLoop) -> EventLoopFuture<any Channel>

    private struct InvalidAddress: Error, CustomStringConvertible {
        let address: String
        var description: String { "invalid address \"\(self.address)\": expected HOST:PORT" }
    }

    private let timeout: TimeAmount
    private var isForPeers = false
    private var dial: Dial?

    /// - Parameter timeout: The time limit for `dial`. Without it, the limit for finding the addresses of a host, and
    ///   then again for connecting.
    package init(timeout: TimeAmount, dial: Dial? = nil) {
        self.timeout = timeout
        self.dial = dial
    }

    /// Connects a node to another one, at an address of the form `HOST:PORT`.
    package static let dialPeer: Dial = { text, eventLoop in
        guard let address = DqliteAddress(text), address.host != nil else {
            return eventLoop.makeFailedFuture(InvalidAddress(address: text))
        }
        var connector = Connector(timeout: .seconds(2))
        connector.isForPeers = true
        return connector.connect(to: address, on: eventLoop)
    }

    /// Returns a way to connect that adds TLS to another one.
    package static func encrypting(
        _ dial: @escaping Dial, _ tls: DqliteTLSConfiguration, isForPeer: Bool = false,
        context: @escaping @Sendable () -> TLSContext?
    ) -> Dial {
        { address, eventLoop in
            guard let context = context() else {
                return eventLoop.makeFailedFuture(TLSFailure("the certificates are not loaded"))
            }
            return dial(address, eventLoop).flatMap {
                context.connect($0, host: DqliteAddress(address)?.host, tls, isForPeer: isForPeer, timeout: .seconds(2))
            }
        }
    }

    package func connect(to address: DqliteAddress, on eventLoop: any EventLoop) -> EventLoopFuture<any Channel> {
        if let dial { return self.limited(dial(address.description, eventLoop), on: eventLoop) }
        switch address.base {
        case .unixDomainSocket(let path):
            return ClientBootstrap(group: eventLoop).connectTimeout(self.timeout).connect(unixDomainSocketPath: path)
        case .hostname(let host, let port):
            guard (0...65535).contains(port) else {
                return eventLoop.makeFailedFuture(InvalidAddress(address: address.description))
            }
            return HostResolver.shared.addresses(of: host, waitingAtMost: self.timeout, on: eventLoop).flatMap {
                self.bootstrap(on: eventLoop).resolver(KnownAddresses(addresses: $0, eventLoop: eventLoop))
                    .connect(host: host, port: port)
            }
        }
    }

    private func bootstrap(on eventLoop: any EventLoop) -> ClientBootstrap {
        let bootstrap = ClientBootstrap(group: eventLoop).connectTimeout(self.timeout)
            // At the level of sockets, the same number means SO_DEBUG, which needs a privilege.
            .channelOption(.tcpOption(.tcp_nodelay), value: 1)
            .channelOption(.writeBufferWaterMark, value: .init(low: 256 << 10, high: 1 << 20))
        return (ConnectionLoss.keepAlive + (self.isForPeers ? ConnectionLoss.unacknowledged : []))
            .reduce(bootstrap) { $0.channelOption($1.0, value: $1.1) }
    }

    /// Fails at the time limit, and closes a connection that is established later.
    private func limited(
        _ dialed: EventLoopFuture<any Channel>, on eventLoop: any EventLoop
    ) -> EventLoopFuture<any Channel> {
        let promise = eventLoop.makePromise(of: (any Channel).self)
        let timer = eventLoop.scheduleTask(in: self.timeout) { promise.fail(ChannelError.connectTimeout(self.timeout)) }
        promise.futureResult.whenFailure { _ in dialed.whenSuccess { $0.close(promise: nil) } }
        dialed.cascade(to: promise)
        return promise.futureResult.always { _ in timer.cancel() }
    }
}

/// Gives NIO the addresses of a host, so that it tries all of them without a lookup of its own.
private struct KnownAddresses: Resolver, Sendable {
    let addresses: [SocketAddress]
    let eventLoop: any EventLoop

    func initiateAQuery(host: String, port: Int) -> EventLoopFuture<[SocketAddress]> { self.result(.inet, port) }
    func initiateAAAAQuery(host: String, port: Int) -> EventLoopFuture<[SocketAddress]> { self.result(.inet6, port) }
    func cancelQueries() {}

    private func result(_ family: NIOBSDSocket.ProtocolFamily, _ port: Int) -> EventLoopFuture<[SocketAddress]> {
        var addresses = self.addresses.filter { $0.protocol == family }
        for index in addresses.indices { addresses[index].port = port }
        return self.eventLoop.makeSucceededFuture(addresses)
    }
}
