#if S3
    import Crypto

    /// A request to S3, which is signed with version 4 of AWS's signatures.
    struct S3Request: Sendable {
        var method: String
        /// The path without percent-encoding.
        var path: String
        var query: [String: String] = [:]
        var body: [UInt8] = []
        var range: Range<Int>?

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
            // A bucket with Object Lock accepts no object without this header.
            if self.method == "PUT" { headers.append(("content-md5", Self.base64(Insecure.MD5.hash(data: self.body)))) }
            if let range { headers.append(("range", "bytes=\(range.lowerBound)-\(range.upperBound - 1)")) }
            if let token = keys.token { headers.append(("x-amz-security-token", token)) }
            headers.sort { $0.0 < $1.0 }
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

        private static func base64(_ bytes: some Sequence<UInt8>) -> String {
            let digits = Array("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/")
            let bytes = Array(bytes)
            return stride(from: 0, to: bytes.count, by: 3).map { start in
                let group = bytes[start...].prefix(3)
                let bits = group.reduce(0) { $0 << 8 | Int($1) } << (24 - 8 * group.count)
                return String((0..<4).map { $0 > group.count ? "=" : digits[bits >> (18 - 6 * $0) & 63] })
            }.joined()
        }

        private static func hexadecimal(_ bytes: some Sequence<UInt8>) -> String { bytes.map(\.hexadecimal).joined() }
    }
#endif
