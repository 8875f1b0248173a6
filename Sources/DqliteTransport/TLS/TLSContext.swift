package import DqliteMembership
package import NIOCore

#if TLS
    import NIOSSL
#endif

/// The parsed files of one side, which all of its connections share.
package final class TLSContext: Sendable {
    /// This side's certificate.
    package let own: TLSCertificate
    /// Of this side's certificate and the authorities above it, the one that expires first.
    package let firstToExpire: TLSCertificate
    /// The authorities that this side trusts.
    let authorities: [TLSCertificate]
    /// Their bytes, in the DER format.
    package let authorityBytes: [[UInt8]]
    /// Why other nodes with the same authorities would not trust this one, for another reason than the time. It is
    /// `nil` for a client.
    package let distrust: String?
    /// This side's certificate and the authorities above it.
    private let chain: [TLSCertificate]
    /// The explanation for a failed handshake if all certificates are valid at this time.
    private let chainProblem: String

    /// Why a certificate of the chain is not valid now, or `nil` if all are.
    var timeProblem: String? {
        self.chain.lazy.compactMap { link in link.timeProblem.map { "the certificate \(link.label) \($0)" } }.first
    }

    #if TLS
        private let forClients: NIOSSLContext
        private let forPeers: NIOSSLContext

        /// Returns why nodes with these files would reject each other now, or `nil` if they would not.
        func flaw() -> String? { self.forPeers.acceptsItself() ? nil : self.timeProblem ?? self.chainProblem }

        init(
            _ paths: DqliteTLSConfiguration, certificate: [UInt8], key: [UInt8], ca: [UInt8], peerProtocol: String?
        ) throws(TLSFailure) {
            let chain = try Self.certificates(in: certificate, paths.certificate)
            let roots = try Self.certificates(in: ca, paths.ca)
            let (facts, authorities) = (chain.map(TLSCertificate.init), roots.map(TLSCertificate.init))
            guard authorities.contains(where: { $0.subject == $0.issuer }) else {
                throw TLSFailure("\(paths.ca) contains no root authority; add the one that has issued its certificates")
            }
            let issuer = authorities.filter { $0.subject == facts.last?.issuer }.max { $0.end < $1.end }
            self.own = facts[0]
            self.authorities = authorities
            self.authorityBytes = roots.compactMap { try? $0.toDERBytes() }
            let namesFit = facts.contains { fact in authorities.contains { $0.subject == fact.issuer } }
            self.chainProblem =
                "\(paths.certificate) is not from an authority in \(paths.ca), "
                + (namesFit
                    ? "although one has the same name; or the extensions of a certificate forbid this use"
                    : "or lacks an intermediate certificate")
            let links = facts + (issuer.map { [$0] } ?? [])
            self.chain = links
            self.firstToExpire = links.min { $0.end < $1.end } ?? facts[0]
            if peerProtocol != nil, !self.own.allowsServer || !self.own.allowsClient {
                throw TLSFailure(
                    "the certificate \(paths.certificate) needs the usages \"server auth\" and \"client auth\", "
                        + "because a node both accepts and opens connections")
            }

            var configuration = TLSConfiguration.makeClientConfiguration()
            configuration.certificateChain = chain.map { .certificate($0) }
            configuration.privateKey = .privateKey(try Self.key(in: key, paths.key))
            configuration.trustRoots = .certificates(roots)
            // `connect` verifies the name, because it accepts one of several.
            configuration.certificateVerification = .noHostnameVerification
            configuration.minimumTLSVersion = .tlsv12
            configuration.verifySignatureAlgorithms = [
                .ecdsaSecp256R1Sha256, .ecdsaSecp384R1Sha384, .ecdsaSecp521R1Sha512, .ed25519, .rsaPssRsaeSha256,
                .rsaPssRsaeSha384, .rsaPssRsaeSha512, .rsaPkcs1Sha256, .rsaPkcs1Sha384, .rsaPkcs1Sha512,
            ]
            // Messages have lengths, so nobody needs to wait for the other side's notice that a connection ends.
            configuration.shutdownTimeout = .zero
            do {
                self.forClients = try NIOSSLContext(configuration: configuration)
                configuration.applicationProtocols = peerProtocol.map { [$0] } ?? []
                self.forPeers = peerProtocol == nil ? self.forClients : try NIOSSLContext(configuration: configuration)
            } catch NIOSSLError.failedToLoadPrivateKey {
                throw TLSFailure(
                    "the key \(paths.key) does not belong to the certificate \(paths.certificate)"
                        + (chain.count > 1 ? "; its own one must be the first in the file" : ""))
            } catch {
                throw TLSFailure("cannot use the certificate \(paths.certificate): \(error)")
            }
            // A handshake with an expired certificate says nothing about its signatures.
            let isCurrent = links.allSatisfy { $0.timeProblem == nil }
            let forPeers = self.forPeers
            let isTrusted = peerProtocol == nil || (isCurrent ? forPeers.acceptsItself() : namesFit)
            self.distrust = isTrusted ? nil : self.chainProblem
            // Such a node would reject everyone.
            if !isTrusted, roots.allSatisfy({ $0 == chain[0] }) {
                throw TLSFailure(
                    "\(paths.certificate) is its own authority, but its extensions forbid that, such as a key usage "
                        + "without keyCertSign; create an authority and a certificate with \"dqlite certificates\"")
            }
        }

        private static func certificates(in bytes: [UInt8], _ path: String) throws(TLSFailure) -> [NIOSSLCertificate] {
            let blocks = PEMBlock.all(in: bytes)?.filter(\.isCertificate)
            let parsed = blocks?.compactMap { try? NIOSSLCertificate(bytes: Array($0.text.utf8), format: .pem) }
            guard let parsed, parsed.count == blocks?.count else {
                throw TLSFailure("\(path) contains an incomplete or damaged certificate")
            }
            guard !parsed.isEmpty else {
                throw TLSFailure("\(path) contains no certificate in the PEM format, or is not saved as UTF-8")
            }
            return parsed
        }

        private static func key(in bytes: [UInt8], _ path: String) throws(TLSFailure) -> NIOSSLPrivateKey {
            let blocks = PEMBlock.all(in: bytes)
            guard blocks?.contains(where: \.isKey) != false else {
                throw TLSFailure("\(path) contains no private key in the PEM format, or is not saved as UTF-8")
            }
            let block = blocks?.first(where: \.isKey)
            guard block?.isEncrypted != true else {
                throw TLSFailure("the key \(path) is encrypted; remove its password with \"openssl pkey\"")
            }
            guard let block, let key = try? NIOSSLPrivateKey(bytes: Array(block.text.utf8), format: .pem) else {
                throw TLSFailure("\(path) contains an incomplete, damaged, or unsupported key")
            }
            return key
        }

        /// Returns the handlers for an accepted connection. After the handshake, they send the other side's
        /// ``TLSCertificate`` through the pipeline as an event. Their errors are of the type ``TLSFailure``.
        package func acceptingHandlers() -> [any ChannelHandler] {
            let encryption = NIOSSLServerHandler(context: self.forClients)
            return [encryption, TLSOutcomeHandler(encryption, self, isAccepting: true, established: nil)]
        }

        /// Performs the handshake on a connection that this side has opened. Closes it if that fails.
        ///
        /// - Parameters:
        ///   - host: The host of the node's address.
        ///   - isForPeer: Whether the connection carries messages between nodes.
        package func connect(
            _ channel: any Channel, host: String?, _ configuration: DqliteTLSConfiguration, isForPeer: Bool = false,
            timeout: TimeAmount
        ) -> EventLoopFuture<any Channel> {
            let loop = channel.eventLoop
            let names = configuration.names(forHost: host)
            let established = loop.makePromise(of: TLSCertificate.self)
            loop.execute {
                do {
                    guard channel.isActive else { throw ChannelError.ioOnClosedChannel }
                    let encryption = try NIOSSLClientHandler(
                        context: isForPeer ? self.forPeers : self.forClients,
                        serverHostname: names.first.flatMap {
                            TLSCertificate.addressBytes($0) == nil ? TLSCertificate.withoutFinalDot($0) : nil
                        })
                    try channel.pipeline.syncOperations.addHandlers(
                        encryption, TLSOutcomeHandler(encryption, self, isAccepting: false, established: established))
                    try channel.syncOptions?.setOption(.autoRead, value: true)
                } catch {
                    established.fail(error)
                }
            }
            let timer = loop.scheduleTask(in: timeout) { established.fail(ChannelError.connectTimeout(timeout)) }
            return established.futureResult.flatMapThrowing { other in
                if other.isNode && configuration.acceptsEveryNode || names.contains(where: other.isValid(forHost:)) {
                    return channel
                }
                var notice = ByteBuffer(integer: TLSFailure.wrongNameNotice, endianness: .little)
                notice.writeString(names.joined(separator: " or "))
                channel.writeAndFlush(notice, promise: nil)
                throw TLSFailure(
                    "wrong name: the node's certificate is valid for \(other.hostList), not for "
                        + (names.isEmpty ? "a socket's path" : names.joined(separator: " or "))
                        + "; issue it for that name, or say which name to expect (--tls-server-name)")
            }.always { result in
                timer.cancel()
                if case .failure = result { loop.execute { channel.close(promise: nil) } }
            }
        }
    #else
        init(
            _ paths: DqliteTLSConfiguration, certificate: [UInt8], key: [UInt8], ca: [UInt8], peerProtocol: String?
        ) throws(TLSFailure) { throw .notBuilt }

        func flaw() -> String? { preconditionFailure("no context exists") }

        package func acceptingHandlers() -> [any ChannelHandler] { preconditionFailure("no context exists") }

        package func connect(
            _ channel: any Channel, host: String?, _ configuration: DqliteTLSConfiguration, isForPeer: Bool = false,
            timeout: TimeAmount
        ) -> EventLoopFuture<any Channel> { preconditionFailure("no context exists") }
    #endif
}
