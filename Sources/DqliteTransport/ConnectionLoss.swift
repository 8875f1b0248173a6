package import NIOCore

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#elseif canImport(Darwin)
    import Darwin
#endif

/// Socket options that detect early that the other machine is unreachable. By default, TCP does not probe idle
/// connections, and it retransmits data for about 15 minutes.
package enum ConnectionLoss {
    /// For connections that may be idle. They end after 30 seconds of silence: 15 seconds without traffic and 3 probes.
    package static let keepAlive: [(ChannelOptions.Types.SocketOption, SocketOptionValue)] = [
        (.init(level: .socket, name: .so_keepalive), 1),
        (.init(level: .tcp, name: .init(rawValue: TCP_KEEPINTVL)), 5),
        (.init(level: .tcp, name: .init(rawValue: TCP_KEEPCNT)), 3),
        (.init(level: .tcp, name: .init(rawValue: idle)), 15),
    ]

    #if canImport(Darwin)
        private static let idle = TCP_KEEPALIVE
    #else
        private static let idle = TCP_KEEPIDLE
    #endif

    /// For streams to other nodes. A connection ends if sent data is not acknowledged within 3 seconds, and the node
    /// connects again. After a network failure, this is faster than keeping the old connection, because TCP waits
    /// longer and longer between retransmissions.
    static let unacknowledged: [(ChannelOptions.Types.SocketOption, SocketOptionValue)] = {
        #if os(Linux)
            [(.init(level: .tcp, name: .init(rawValue: TCP_USER_TIMEOUT)), 3000)]
        #else
            []
        #endif
    }()
}
