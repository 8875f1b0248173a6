#if TLS
    import NIOCore
    import NIOSSL
    import NIOTLS

    /// Follows NIO's handler for TLS. It reports the other side's certificate, and replaces errors with their causes.
    final class TLSOutcomeHandler: ChannelDuplexHandler {
        typealias InboundIn = ByteBuffer
        typealias OutboundIn = ByteBuffer

        /// NIO's handler encrypts only when it is flushed. Until then, written bytes do not count for the channel's
        /// writability, on which all limits for pending output rely.
        private static let maximumUnflushed = 64 << 10

        private weak var encryption: NIOSSLHandler?
        private let own: TLSContext
        private let isAccepting: Bool
        private let established: EventLoopPromise<TLSCertificate>?
        private var unflushed = 0
        private var isRejected = false

        init(
            _ encryption: NIOSSLHandler, _ own: TLSContext, isAccepting: Bool,
            established: EventLoopPromise<TLSCertificate>?
        ) {
            self.encryption = encryption
            self.own = own
            self.isAccepting = isAccepting
            self.established = established
        }

        func handlerRemoved(context: ChannelHandlerContext) { self.established?.fail(ChannelError.ioOnClosedChannel) }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            // Requests can arrive together with the end of the handshake.
            if !self.isRejected { context.fireChannelRead(data) }
        }

        func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
            self.unflushed += Self.unwrapOutboundIn(data).readableBytes
            context.write(data, promise: promise)
            if self.unflushed >= Self.maximumUnflushed { self.flush(context: context) }
        }

        func flush(context: ChannelHandlerContext) {
            self.unflushed = 0
            context.flush()
        }

        func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
            guard let event = event as? TLSUserEvent else { return context.fireUserInboundEventTriggered(event) }
            guard case .handshakeCompleted = event else { return }
            guard let other = self.encryption?.peerCertificate.map(TLSCertificate.init) else {
                return context.close(promise: nil)
            }
            // BoringSSL does not verify a certificate again if the other side resumes a session.
            if let problem = self.timeProblem(of: other) {
                self.isRejected = true
                self.errorCaught(context: context, error: TLSFailure(problem))
                return context.close(promise: nil)
            }
            if let established { established.succeed(other) } else { context.fireUserInboundEventTriggered(other) }
        }

        func errorCaught(context: ChannelHandlerContext, error: any Error) {
            // Many programs close a connection without a notice.
            if error as? NIOSSLError == .uncleanShutdown { return }
            let explained = error is NIOSSLError || error is BoringSSLError ? self.cause(of: "\(error)") : error
            self.established?.fail(explained)
            context.fireErrorCaught(explained)
        }

        /// - Parameter text: The description of an error, which is the only form in which NIO reveals its reason.
        private func cause(of text: String) -> TLSFailure {
            let own = "the other side rejects the certificate \(self.own.own.label) of this side"
            func has(_ reasons: String...) -> Bool { reasons.contains { text.contains($0) } }
            if has("CERTIFICATE_VERIFY_FAILED") { return TLSFailure(self.flawOfOtherCertificate) }
            if has("PEER_DID_NOT_RETURN_A_CERTIFICATE") { return TLSFailure("the client has sent no certificate") }
            if has("WRONG_VERSION_NUMBER") { return .otherIsPlain }
            if has("UNSUPPORTED_PROTOCOL", "ALERT_PROTOCOL_VERSION") {
                return TLSFailure("the other side supports neither TLS 1.2 nor TLS 1.3")
            }
            if has("ALERT_CERTIFICATE_EXPIRED", "ALERT_BAD_CERTIFICATE"),
                let problem = self.own.own.timeProblem ?? self.own.firstToExpire.timeProblem
            {
                return TLSFailure("\(own): \(self.own.own.timeProblem == nil ? "its authority" : "it") \(problem)")
            }
            if has("ALERT_CERTIFICATE_EXPIRED") { return TLSFailure("\(own) as expired; compare the clocks") }
            if has("ALERT_UNKNOWN_CA", "ALERT_DECRYPT_ERROR") {
                return TLSFailure("\(own): it does not trust the authority \(self.own.own.issuer.debugDescription)")
            }
            if has("ALERT_UNSUPPORTED_CERTIFICATE") {
                return TLSFailure("\(own): it lacks the usage \"\(self.isAccepting ? "server" : "client") auth\"")
            }
            if has("ALERT_BAD_CERTIFICATE", "ALERT_CERTIFICATE_UNKNOWN") {
                let name = self.isAccepting ? ", or expect another name than \(self.own.own.hostList)" : ""
                return TLSFailure(
                    "\(own): it may not trust the authority \(self.own.own.issuer.debugDescription)\(name)")
            }
            guard has("EOF during handshake") else {
                let reason = text.firstRange(of: "OPENSSL_internal:").map {
                    text[$0.upperBound...].prefix { $0 != " " }
                }
                return TLSFailure("TLS has failed: \(reason ?? text[...])")
            }
            var failure = TLSFailure("the other side closed the connection during the handshake; it may not use TLS")
            failure.isInconclusive = true
            return failure
        }

        private var otherSide: String { self.isAccepting ? "client" : "node" }

        /// Returns why the other side's certificate or its authority is not valid now, or `nil` if both are.
        private func timeProblem(of other: TLSCertificate) -> String? {
            let subject = "the \(self.otherSide)'s certificate \(other.label)"
            if let problem = other.timeProblem { return "\(subject) \(problem)" }
            let issuers = self.own.authorities.filter { $0.subject == other.issuer }
            guard issuers.allSatisfy({ $0.timeProblem != nil }) else { return nil }
            return issuers.first?.timeProblem.map { "the authority of \(subject) \($0)" }
        }

        private var flawOfOtherCertificate: String {
            guard let other = self.encryption?.peerCertificate.map(TLSCertificate.init) else {
                return "the \(self.otherSide)'s certificate is not valid"
            }
            if let problem = self.timeProblem(of: other) { return problem }
            let subject = "the \(self.otherSide)'s certificate \(other.label)"
            let issuers = self.own.authorities.filter { $0.subject == other.issuer }
            if !(self.isAccepting ? other.allowsClient : other.allowsServer) {
                return "\(subject) lacks the usage \"\(self.isAccepting ? "client" : "server") auth\""
            }
            return "\(subject) is from another authority, \(other.issuer.debugDescription), which this side does not "
                + "trust"
                + (issuers.isEmpty
                    ? "; or it lacks an intermediate certificate, or that one has expired"
                    : ", although it trusts one with the same name")
        }
    }
#endif
