import DqliteTransport
import NIOCore

extension DqliteNodeConfiguration {
    /// Which connections of a node with certificates are encrypted. The first two modes exist so that a running cluster
    /// can move to TLS. No mode falls back to plain text after a failure.
    public enum TLSMode: Sendable, Hashable {
        /// The node accepts connections with and without TLS, and opens its own without.
        case accept
        /// The node accepts connections with and without TLS, and opens its own with it.
        case use
        /// All connections use TLS.
        case require
    }

    /// Whether the node rejects plain text.
    var requiresTLS: Bool { self.tls != nil && self.tlsMode == .require }

    /// The settings for connections to other nodes, or `nil` if these use plain text.
    package var outgoingTLS: DqliteTLSConfiguration? {
        guard var tls = self.tls, self.tlsMode != .accept else { return nil }
        tls.acceptsEveryNode = true
        return tls.knowing(seeds: self.seeds)
    }

    /// The addresses at which the node looks for its cluster.
    package var seeds: [DqliteAddress] {
        switch self.start {
        case .members(let addresses), .membersNamed(let addresses, _), .join(let addresses, _): addresses
        case .automatic, .bootstrap, .wait: []
        }
    }

    /// Opens a connection without TLS.
    var plainDialing: Dial {
        guard let dial = self.dial else { return Connector.dialPeer }
        return { address, eventLoop in
            dial(address, eventLoop).hop(to: eventLoop).flatMapThrowing { channel in
                if channel.eventLoop === eventLoop { return channel }
                channel.close(promise: nil)
                throw DqliteNodeError(.invalidConfiguration, "dial must use the event loop that it receives")
            }
        }
    }
}
