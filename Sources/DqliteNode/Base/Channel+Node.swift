import NIOCore

extension EventLoop {
    /// Runs a closure immediately if the caller is on this event loop, and schedules it otherwise.
    func runNow(_ body: @escaping @Sendable () -> Void) { if self.inEventLoop { body() } else { self.execute(body) } }
}

extension ChannelHandlerContext {
    /// Closes the connection after everything was written, or after 5 seconds if the other side does not read.
    func closeAfterWrites() {
        let channel = self.channel
        let timeout = self.eventLoop.scheduleTask(in: .seconds(5)) { channel.close(promise: nil) }
        let written = self.eventLoop.makePromise(of: Void.self)
        written.futureResult.whenComplete { _ in
            timeout.cancel()
            channel.close(promise: nil)
        }
        self.writeAndFlush(NIOAny(ByteBuffer()), promise: written)
    }

    /// Replaces a handler, and passes its unused bytes to the new handler. If that fails, closes the connection.
    func replace(_ old: some RemovableChannelHandler, with new: any ChannelHandler, received rest: ByteBuffer) {
        do {
            try self.pipeline.syncOperations.addHandler(new, position: .after(old))
        } catch {
            return self.close(promise: nil)
        }
        if rest.readableBytes > 0 { self.fireChannelRead(NIOAny(rest)) }
        self.pipeline.syncOperations.removeHandler(old, promise: nil)
    }
}

extension Channel {
    /// Makes a system call for the socket, on the event loop. Returns `nil` if the channel has no socket, or is closed.
    @discardableResult
    func withDescriptor<Value>(_ call: (CInt) -> Value) -> Value? {
        try? self.pipeline.syncOperations.withUnsafeTransportIfAvailable(of: NIOBSDSocket.Handle.self, call)
    }
}
