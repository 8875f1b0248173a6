#if S3
    import Crypto

    /// A request to S3, which is signed with version 4 of AWS's signatures.
    struct S3Request: Sendable {
        var method: String
        /// The path without percent-encoding.
        var path: String
        var query: [String: String] = [:]
        var body: [UInt8] = []

        /// The path and the query, as they are sent.
        var target: String { self.encodedPath + (self.query.isEmpty ? "" : "?" + self.encodedQuery) }

        private var encodedPath: String {
            self.path.unicodeScalars.map { $0 == "/" ? "/" : Self.encoded(String($0)) }.joined()
        }

        private var encodedQuery: String {
            self.query.sorted { $0.key < $1.key }.map { "\($0.key)=\(Self.encoded($0.value))" }.joined(separator: "&")
        }

        /// Returns the headers, including the signature. It covers the hash of the body, so the server rejects a body
        /// that was changed on the way.
        func headers(for bucket: S3Bucket, keys: S3Bucket.Keys, at time: DqliteBackupTime) -> [(String, String)] {
            let stamp = time.description.prefix(19).filter { $0 != "-" && $0 != ":" } + "Z"
            let scope = [String(stamp.prefix(8)), bucket.region, "s3", "aws4_request"]
            let hash = Self.hexadecimal(Crypto.SHA256.hash(data: self.body))
            var headers = [("host", bucket.host), ("x-amz-content-sha256", hash), ("x-amz-date", String(stamp))]
            if let token = keys.token { headers.append(("x-amz-security-token", token)) }
            let names = headers.map(\.0).joined(separator: ";")
            let request = [
                self.method, self.encodedPath, self.encodedQuery, headers.map { "\($0):\($1)\n" }.joined(), names, hash,
            ]
            let text = [
                "AWS4-HMAC-SHA256", String(stamp), scope.joined(separator: "/"),
                Self.hexadecimal(Crypto.SHA256.hash(data: Array(request.joined(separator: "\n").utf8))),
            ]
            let signature = (scope + [text.joined(separator: "\n")]).reduce(Array("AWS4\(keys.secret)".utf8)) {
                Array(HMAC<Crypto.SHA256>.authenticationCode(for: Array($1.utf8), using: SymmetricKey(data: $0)))
            }
            let authorization =
                "\(text[0]) Credential=\(keys.id)/\(text[2]), SignedHeaders=\(names), "
                + "Signature=\(Self.hexadecimal(signature))"
            return headers + [("authorization", authorization)]
        }

        private static func encoded(_ text: String) -> String {
            text.unicodeScalars.map { scalar in
                switch scalar {
                case "a"..."z", "A"..."Z", "0"..."9", "-", "_", ".", "~": String(scalar)
                default: String(scalar).percentEncoded.uppercased()
                }
            }.joined()
        }

        private static func hexadecimal(_ bytes: some Sequence<UInt8>) -> String { bytes.map(\.hexadecimal).joined() }
    }
#endif
