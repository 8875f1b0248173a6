#if TLS
    import NIOCore
    import NIOEmbedded
    import NIOSSL

    extension NIOSSLContext {
        /// Returns `true` if two sides with this context accept each other now. The handshake runs in memory, because
        /// NIO has no other way to verify a chain as a connection does.
        func acceptsItself() -> Bool {
            let loop = EmbeddedEventLoop()
            let (client, server) = (EmbeddedChannel(loop: loop), EmbeddedChannel(loop: loop))
            defer {
                for channel in [client, server] { channel.close(promise: nil) }
                loop.advanceTime(by: .seconds(1))
            }
            do {
                try client.pipeline.syncOperations.addHandler(NIOSSLClientHandler(context: self, serverHostname: nil))
                try server.pipeline.syncOperations.addHandler(NIOSSLServerHandler(context: self))
                // Such a channel has no socket, and only becomes active.
                let address = try SocketAddress(unixDomainSocketPath: "trial")
                for channel in [server, client] { channel.connect(to: address, promise: nil) }
                while let request = try client.readOutbound(as: ByteBuffer.self) {
                    try server.writeInbound(request)
                    while let response = try server.readOutbound(as: ByteBuffer.self) {
                        try client.writeInbound(response)
                    }
                }
                return client.isActive && server.isActive
            } catch {
                return false
            }
        }
    }
#endif
