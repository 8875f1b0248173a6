/// The files with which a node or a client encrypts its connections, and verifies the other side.
///
/// All three are PEM files, as `dqlite certificates`, openssl, and cert-manager write them. New connections use their
/// current content, so you can replace them while the program runs. See `docs/security.md`.
public struct DqliteTLSConfiguration: Hashable, Sendable {
    /// The path of this side's certificate, which may be followed by those of intermediate authorities.
    public var certificate: String
    /// The path of the certificate's private key, which must not be encrypted.
    public var key: String
    /// The path of the certificates of the authorities that this side trusts. No others are trusted.
    public var ca: String
    /// The name that the certificate of every node must have.
    ///
    /// By default, a certificate must have the host of the node's address. If the client has learned that address from
    /// the cluster, the host of any address that the program has named is enough.
    public var serverName: String?

    /// The hosts of the addresses that the program has named.
    private var seedHosts: [String] = []
    /// Whether a certificate that is marked as a node's needs no particular name.
    package var acceptsEveryNode = false

    public init(certificate: String, key: String, ca: String, serverName: String? = nil) {
        self.certificate = certificate
        self.key = key
        self.ca = ca
        self.serverName = serverName
    }

    /// Returns a configuration that knows the addresses that the program has named, unless it already knows some.
    package func knowing(seeds: [DqliteAddress]) -> Self {
        var known = self
        if known.seedHosts.isEmpty { known.seedHosts = seeds.compactMap(\.host) }
        return known
    }

    /// Returns the names of which the certificate of the node at a host must have one.
    package func names(forHost host: String?) -> [String] {
        if let serverName { return [serverName] }
        guard let host else { return self.seedHosts }
        return self.seedHosts.contains(host) ? [host] : [host] + Set(self.seedHosts).sorted()
    }
}
