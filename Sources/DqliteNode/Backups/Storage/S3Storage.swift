#if S3
    import AsyncHTTPClient
    import NIOCore
    import NIOHTTP1
    import NIOPosix
    import NIOSSL

    /// A prefix in a bucket of S3. It needs no multipart uploads, chunked signatures, or conditional requests, which
    /// some providers lack, and it follows no redirect.
    final class S3Storage: DqliteBackupStorage {
        /// The time limit for a request, in which a whole part travels at 70 KB/s.
        private static let timeout = TimeAmount.seconds(120)
        /// The time limit for a server that sends nothing.
        private static let silence = TimeAmount.seconds(30)

        private let bucket: S3Bucket
        private let prefix: String
        /// Encryption on an event loop of the node would delay its clients.
        private let loops: MultiThreadedEventLoopGroup
        private let client: HTTPClient

        init(_ bucket: S3Bucket, prefix: String) throws(DqliteNodeError) {
            var configuration = HTTPClient.Configuration(
                redirectConfiguration: .disallow,
                timeout: .init(connect: .seconds(10), read: Self.silence, write: Self.silence))
            configuration.httpVersion = .http1Only
            configuration.connectionPool.retryConnectionEstablishment = false
            if let path = bucket.authorities {
                guard let roots = try? NIOSSLCertificate.fromPEMFile(path), !roots.isEmpty else {
                    throw DqliteNodeError(.invalidConfiguration, "cannot read the certificates for S3 in \(path)")
                }
                var tls = TLSConfiguration.makeClientConfiguration()
                tls.trustRoots = .certificates(roots)
                configuration.tlsConfiguration = tls
            }
            self.bucket = bucket
            self.prefix = prefix
            self.loops = MultiThreadedEventLoopGroup(numberOfThreads: 1)
            self.client = HTTPClient(eventLoopGroup: self.loops, configuration: configuration)
        }

        deinit { self.client.shutdown { [client, loops] _ in loops.shutdownGracefully { _ in _ = client } } }

        func put(_ name: String, bytes: [UInt8]) async throws {
            _ = try await self.send(S3Request(method: "PUT", path: self.path(of: name), body: bytes))
        }

        func get(_ name: String) async throws -> [UInt8]? {
            try await self.send(S3Request(method: "GET", path: self.path(of: name))).map { Array(buffer: $0) }
        }

        func delete(_ name: String) async throws {
            _ = try await self.send(S3Request(method: "DELETE", path: self.path(of: name)))
        }

        func list(prefix: String) async throws -> [String] {
            var request = S3Request(
                method: "GET", path: self.bucket.path + "/", query: ["list-type": "2", "prefix": self.prefix + prefix])
            var names: [String] = []
            while true {
                let xml = String(buffer: try await self.send(request) ?? ByteBuffer())
                let token = Self.texts(of: "NextContinuationToken", in: xml).first
                let isTruncated = Self.texts(of: "IsTruncated", in: xml).first
                // An answer that is not understood must not look like an empty bucket.
                guard isTruncated == "false" || isTruncated == "true" && token != request.query["continuation-token"]
                else {
                    throw DqliteNodeError(.backup, "\(self.bucket.origin) has not responded with a list of objects")
                }
                for key in Self.texts(of: "Key", in: xml) where key.utf8.starts(with: self.prefix.utf8) {
                    names.append(String(decoding: key.utf8.dropFirst(self.prefix.utf8.count), as: UTF8.self))
                }
                if isTruncated == "false" { return names }
                request.query["continuation-token"] = token
            }
        }

        private func path(of name: String) -> String { "\(self.bucket.path)/\(self.prefix)\(name)" }

        /// Returns the body of the response, or `nil` if the object to get or delete does not exist.
        private func send(_ request: S3Request) async throws -> ByteBuffer? {
            let keys = try await self.bucket.keys()
            var message = HTTPClientRequest(url: self.bucket.origin + request.target)
            message.method = HTTPMethod(rawValue: request.method)
            message.headers = HTTPHeaders(
                try await DqliteNode.blocking { request.headers(for: self.bucket, keys: keys, at: .now) })
            if request.method == "PUT" { message.body = .bytes(ByteBuffer(bytes: request.body)) }
            var problem: String
            do {
                let response = try await self.client.execute(message, timeout: Self.timeout)
                let body = try await response.body.collect(upTo: StoredObject.maximumSize)
                if (200..<300).contains(response.status.code) { return body }
                let xml = String(decoding: body.readableBytesView.prefix(4096), as: UTF8.self)
                let code = Self.texts(of: "Code", in: xml).first
                if code == "NoSuchKey", request.method != "PUT" { return nil }
                let words = [code, Self.texts(of: "Message", in: xml).first].compactMap { $0 }
                problem = (["it responds with status \(response.status.code)"] + words).joined(separator: ": ")
            } catch {
                try Task.checkCancellation()
                problem = "\(error)"
            }
            for key in [keys.token ?? "", keys.secret, keys.id] where !key.isEmpty { problem.replace(key, with: "…") }
            throw DqliteNodeError(
                .backup, "\(request.method) \(self.bucket.origin)\(request.path) has failed: \(problem.printable)")
        }

        /// Returns the content of all elements with a name.
        static func texts(of element: String, in xml: String) -> [String] {
            let entities: [Substring: String] = ["amp": "&", "lt": "<", "gt": ">", "quot": "\"", "apos": "'"]
            return xml.utf8.split(separator: UInt8(ascii: "<")).filter { $0.starts(with: "\(element)>".utf8) }.map {
                let text = String(decoding: $0.dropFirst(element.utf8.count + 1), as: UTF8.self)
                guard text.utf8.contains(UInt8(ascii: "&")) else { return text }
                return text.replacing(/&(#x?)?(\w+);/) { match in
                    guard let mark = match.1 else { return entities[match.2] ?? String(match.0) }
                    let scalar = UInt32(match.2, radix: mark == "#" ? 10 : 16).flatMap { Unicode.Scalar($0) }
                    return scalar.map { String($0) } ?? String(match.0)
                }
            }
        }
    }
#endif
