package import NIOCore
package import NIOPosix

/// Opens a TCP connection that sends small messages without delay.
///
/// - Parameters:
///   - timeout: The time limit for finding the addresses of the host, and then again for connecting.
///   - configure: Sets other options.
package func connectByTCP(
    host: String, port: Int, timeout: TimeAmount, on eventLoop: any EventLoop,
    configure: @escaping @Sendable (ClientBootstrap) -> ClientBootstrap = { $0 }
) -> EventLoopFuture<any Channel> {
    HostResolver.shared.addresses(of: host, waitingAtMost: timeout, on: eventLoop).flatMap { addresses in
        configure(ClientBootstrap(group: eventLoop))
            .connectTimeout(timeout)
            // At the level of sockets, the same number means SO_DEBUG, which needs a privilege.
            .channelOption(.tcpOption(.tcp_nodelay), value: 1)
            .resolver(KnownAddresses(addresses: addresses, eventLoop: eventLoop))
            .connect(host: host, port: port)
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
