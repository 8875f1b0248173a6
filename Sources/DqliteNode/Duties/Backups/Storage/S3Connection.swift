#if S3
    import AsyncHTTPClient
    import NIOCore
    import NIOHTTP1
    import NIOPosix
    import NIOSSL

    #if canImport(Glibc)
        import Glibc
    #elseif canImport(Musl)
        import Musl
    #else
        import Darwin
    #endif

    /// Sends single requests to the server of a bucket. It follows no redirect, and gives a request up only when no
    /// bytes move.
    final class S3Connection: Sendable {
        /// The time limit for a connection on which no bytes move.
        private static let silence: Int64 = 30
        /// The bytes whose departure counts as progress.
        private static let pieceSize = 16 << 10

        private let bucket: S3Bucket
        /// Encryption on an event loop of the node would delay its clients.
        private let loops: MultiThreadedEventLoopGroup
        private let client: HTTPClient

        init(to bucket: S3Bucket) throws(DqliteNodeError) {
            // The client's own timer for a response starts when the request is queued, and not when it has been sent.
            var configuration = HTTPClient.Configuration(
                redirectConfiguration: .disallow, timeout: .init(connect: .seconds(10)))
            configuration.http1_1ConnectionDebugInitializer = { Self.watch($0) }
            configuration.httpVersion = .http1Only
            configuration.connectionPool.retryConnectionEstablishment = false
            configuration.connectionPool.idleTimeout = .seconds(Self.silence - 10)
            configuration.tlsConfiguration = try Self.tls(for: bucket)
            self.bucket = bucket
            self.loops = MultiThreadedEventLoopGroup(numberOfThreads: 1)
            self.client = HTTPClient(eventLoopGroup: self.loops, configuration: configuration)
        }

        deinit { self.client.shutdown { [client, loops] _ in loops.shutdownGracefully { _ in _ = client } } }

        /// - Throws: ``S3Failure`` if no whole response arrives.
        func send(_ request: S3Request, keys: S3Bucket.Keys) async throws -> S3Response {
            var message = HTTPClientRequest(url: self.bucket.origin + request.target)
            message.method = HTTPMethod(rawValue: request.method)
            message.headers = HTTPHeaders(
                try await blocking { request.headers(for: self.bucket, keys: keys, at: .now) })
            if request.method == "PUT" { message.body = Self.pieces(of: ByteBuffer(bytes: request.body)) }
            do {
                let response = try await self.client.execute(message, timeout: .hours(24))
                let body = try await response.body.collect(upTo: StoredObject.maximumSize)
                return S3Response(status: response.status.code, headers: response.headers, body: body)
            } catch {
                try Task.checkCancellation()
                throw Self.failure(for: error)
            }
        }

        private static func pieces(of body: ByteBuffer) -> HTTPClientRequest.Body {
            let pieces = AsyncStream<ByteBuffer> { stream in
                var rest = body
                while rest.readableBytes > 0, let piece = rest.readSlice(length: min(rest.readableBytes, pieceSize)) {
                    stream.yield(piece)
                }
                stream.finish()
            }
            return .stream(pieces, length: .known(Int64(body.readableBytes)))
        }

        private static func watch(_ channel: any Channel) -> EventLoopFuture<Void> {
            // Otherwise, megabytes could wait in the system, where their progress does not show.
            channel.setOption(.tcpOption(.init(rawValue: TCP_NOTSENT_LOWAT)), value: 128 << 10).recover { _ in }
                .flatMapThrowing {
                    let timer = IdleStateHandler(allTimeout: .seconds(Self.silence))
                    try channel.pipeline.syncOperations.addHandler(timer, position: .first)
                    try channel.pipeline.syncOperations.addHandler(SilenceHandler(), position: .after(timer))
                }
        }

        private final class SilenceHandler: ChannelInboundHandler {
            typealias InboundIn = NIOAny

            func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
                guard event is IdleStateHandler.IdleStateEvent else {
                    return context.fireUserInboundEventTriggered(event)
                }
                let problem = "no bytes have moved for \(S3Connection.silence) seconds"
                context.fireErrorCaught(S3Failure(problem: problem))
                context.close(promise: nil)
            }
        }

        private static func tls(for bucket: S3Bucket) throws(DqliteNodeError) -> TLSConfiguration {
            var tls = TLSConfiguration.makeClientConfiguration()
            if let path = bucket.authorities {
                guard let roots = try? NIOSSLCertificate.fromPEMFile(path), !roots.isEmpty else {
                    throw DqliteNodeError(.invalidConfiguration, "cannot read the certificates for S3 in \(path)")
                }
                tls.trustRoots = .certificates(roots)
            } else if bucket.origin.hasPrefix("https"), (try? NIOSSLContext(configuration: tls)) == nil {
                throw DqliteNodeError(
                    .invalidConfiguration,
                    "the system trusts no certificate authority, so it cannot reach \(bucket.origin); install the "
                        + "package ca-certificates, or name a file with --s3-ca")
            }
            return tls
        }

        /// The descriptions of NIO's errors name its types and source files.
        private static func failure(for error: any Error) -> S3Failure {
            switch error {
            case let failure as S3Failure: return failure
            case let error as NIOConnectionError:
                return error.connectionErrors.first.map { Self.failure(for: $0.error) }
                    ?? S3Failure(problem: "cannot find the address of the host")
            case let error as IOError: return S3Failure(problem: String(cString: strerror(error.errnoCode)))
            case let error as HTTPClientError where error == .connectTimeout:
                return S3Failure(problem: "it accepts no connection in 10 seconds")
            case _ where error as? HTTPClientError == .remoteConnectionClosed, NIOSSLError.uncleanShutdown,
                HTTPParserError.invalidEOFState:
                return S3Failure(problem: "the connection has ended before the response")
            case let error as NIOSSLExtraError where error == .failedToValidateHostname:
                return S3Failure(problem: "its certificate is for another host", isBrief: false)
            case is NIOSSLError, is BoringSSLError:
                let reason = "\(error)".firstMatch(of: /OPENSSL_internal:(\w+)/)?.1 ?? "the handshake has ended"
                guard reason == "CERTIFICATE_VERIFY_FAILED" else {
                    return S3Failure(problem: "TLS has failed: \(reason)")
                }
                return S3Failure(
                    problem: "its certificate has expired, or has an unknown authority; name that with --s3-ca",
                    isBrief: false)
            default: return S3Failure(problem: "\(error)")
            }
        }
    }
#endif
