#if S3
    import NIOCore
    import NIOHTTP1
    import Synchronization

    /// A prefix in a bucket of S3. It needs no multipart uploads, chunked signatures, or conditional requests, which
    /// some providers lack.
    ///
    /// A proxy can answer any request with status 200, and S3 itself sends that before it knows whether a listing will
    /// succeed. So a response counts only if it proves its request.
    final class S3Storage: DqliteBackupStorage {
        private let bucket: S3Bucket
        private let prefix: String
        /// The first request opens it, because a missing file with certificates must not keep a node from starting.
        private let connection: Mutex<S3Connection?> = Mutex(nil)

        init(_ bucket: S3Bucket, prefix: String) {
            self.bucket = bucket
            self.prefix = prefix
        }

        func put(_ name: String, bytes: [UInt8]) async throws {
            try await self.send(S3Request(method: "PUT", path: self.path(of: name), body: bytes)) { response in
                guard response.isSuccess, response.headers.contains(name: "etag"), response.body.readableBytes == 0
                else { throw response.failure(lacking: "a receipt for the object") }
            }
        }

        func get(_ name: String) async throws -> [UInt8]? { try await self.read(name, range: nil) }

        func get(_ name: String, range: Range<Int>) async throws -> [UInt8]? { try await self.read(name, range: range) }

        func delete(_ name: String) async throws {
            try await self.send(S3Request(method: "DELETE", path: self.path(of: name))) { response in
                guard response.isSuccess && response.body.readableBytes == 0 || response.code == "NoSuchKey" else {
                    throw response.failure(lacking: "a receipt for the deletion")
                }
            }
        }

        func list(prefix: String) async throws -> [String] {
            var request = S3Request(
                method: "GET", path: self.bucket.path + "/", query: ["list-type": "2", "prefix": self.prefix + prefix])
            var (names, tokens) = ([String](), Set<String>())
            while true {
                let (keys, token) = try await self.send(request) { try $0.page(after: tokens) }
                for key in keys where key.utf8.starts(with: self.prefix.utf8) {
                    names.append(String(decoding: key.utf8.dropFirst(self.prefix.utf8.count), as: UTF8.self))
                }
                guard let token else { return names }
                tokens.insert(token)
                request.query["continuation-token"] = token
            }
        }

        private func path(of name: String) -> String { "\(self.bucket.path)/\(self.prefix)\(name)" }

        private func read(_ name: String, range: Range<Int>?) async throws -> [UInt8]? {
            try await self.send(S3Request(method: "GET", path: self.path(of: name), range: range)) { response in
                if response.code == "NoSuchKey" { return nil }
                if response.code == "InvalidRange" { return [] }
                guard response.isSuccess, response.headers.contains(name: "etag"),
                    response.headers.first(name: "content-type")?.hasPrefix("text/html") != true
                else { throw response.failure(lacking: "the object") }
                let bytes = Array(buffer: response.body)
                // A server may ignore the range.
                guard let range, response.status != 206 else { return bytes }
                return Array(bytes[range.clamped(to: bytes.indices)])
            }
        }

        /// Sends a request until `result` accepts its response, or until the failure does not look brief.
        private func send<Value>(_ request: S3Request, result: (S3Response) throws -> Value) async throws -> Value {
            let keys = try await self.bucket.keys()
            let connection: S3Connection = try await blocking {
                try self.connection.withLock { known in
                    let connection = try known ?? S3Connection(to: self.bucket)
                    known = connection
                    return connection
                }
            }
            do {
                return try await Backoff.outlast(where: S3Failure.isBrief) {
                    try result(await connection.send(request, keys: keys))
                }
            } catch let failure as S3Failure {
                var problem = failure.problem
                for key in [keys.token ?? "", keys.secret, keys.id] where !key.isEmpty {
                    problem.replace(key, with: "…")
                }
                throw DqliteNodeError(
                    .backup, "\(request.method) \(self.bucket.origin)\(request.path) has failed: \(problem.printable)")
            }
        }
    }
#endif
