import NIOCore

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// A listening socket whose address is free after ``close()``, even if the program has started other programs.
///
/// A node listens anew after a repair. That would fail while a child process has a descriptor of the former socket.
struct ListeningSocket: Sendable {
    let channel: any Channel
    /// Whether the program has bound the socket, which then outlives the node.
    private let isBorrowed: Bool

    init(_ channel: any Channel, isBorrowed: Bool = false) async {
        self.channel = channel
        self.isBorrowed = isBorrowed
        try? await channel.eventLoop.submit {
            // NIO lets child processes inherit its sockets.
            _ = channel.withDescriptor { fcntl($0, F_SETFD, FD_CLOEXEC) }
        }.get()
    }

    /// Stops listening, and waits until the socket is closed.
    func close() async {
        try? await self.channel.eventLoop.flatSubmit {
            // A child process that is just starting shares the descriptor, so the socket would go on listening.
            if !self.isBorrowed { self.channel.withDescriptor { shutdown($0, CInt(SHUT_RDWR)) } }
            return self.channel.close()
        }.get()
    }
}
