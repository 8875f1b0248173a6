import DqliteTransport
package import NIOCore

/// The first record of a TLS connection.
package enum ClientHello {
    private static let peerPrefix = "dqlite-peer "

    /// Returns the name of the application protocol that a node announces when it connects to another one. The
    /// announcement only selects an event loop, and names the node in errors. It proves nothing.
    static func peerProtocol(from address: String) -> String {
        self.peerPrefix + String(decoding: address.utf8.prefix(200), as: UTF8.self)
    }

    /// No preface of our protocols starts with the byte of a handshake record.
    package static func begins(with byte: UInt8) -> Bool { byte == 0x16 }

    package static func isComplete(_ bytes: ByteBuffer) -> Bool {
        guard let length = bytes.getInteger(at: bytes.readerIndex + 3, as: UInt16.self) else { return false }
        return bytes.readableBytes >= 5 + Int(length)
    }

    /// Returns the address that a node has announced, or `nil` for the record of a client.
    package static func peer(in bytes: ByteBuffer) -> String? {
        let view = bytes.readableBytesView
        guard let name = view.dropFirst().firstRange(of: Array(self.peerPrefix.utf8)) else { return nil }
        let whole = view[name.lowerBound...].prefix(Int(view[name.lowerBound - 1]))
        return String(decoding: whole.dropFirst(name.count), as: UTF8.self)
    }
}

/// Adds the handlers for TLS to an accepted connection that begins with a handshake, and then removes itself.
final class TLSDetector: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer

    /// Takes over a connection from another node together with its first bytes. Returns `false` if it cannot.
    typealias MovePeer = (ChannelHandlerContext, ByteBuffer) -> Bool

    private let tls: TLSContext
    private let movePeer: MovePeer
    private var received = ByteBuffer()
    private var isDone = false

    init(_ tls: TLSContext, movePeer: @escaping MovePeer = { _, _ in false }) {
        self.tls = tls
        self.movePeer = movePeer
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard !self.isDone else { return context.fireChannelRead(data) }
        self.received.receive(self.unwrapInboundIn(data))
        guard let first = self.received.readableBytesView.first else { return }
        if ClientHello.begins(with: first) {
            guard ClientHello.isComplete(self.received) else { return }
            if let address = ClientHello.peer(in: self.received) {
                // The handlers for TLS could not move later.
                if self.movePeer(context, self.received) { return }
                context.fireUserInboundEventTriggered(HandshakeHandler.AnnouncedPeer(address: address))
            }
            do {
                try context.pipeline.syncOperations.addHandlers(self.tls.acceptingHandlers(), position: .after(self))
            } catch {
                return context.close(promise: nil)
            }
        }
        self.isDone = true
        context.fireChannelRead(NIOAny(self.received))
        context.pipeline.syncOperations.removeHandler(self, promise: nil)
    }
}
