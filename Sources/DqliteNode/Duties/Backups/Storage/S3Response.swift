#if S3
    import NIOCore
    import NIOHTTP1

    /// The reason why a request to S3 has failed.
    struct S3Failure: Error {
        var problem: String
        /// Whether the same request may succeed in a moment.
        var isBrief = true

        static func isBrief(_ error: any Error) -> Bool { (error as? Self)?.isBrief == true }
    }

    /// A whole response from S3, or from something that stands before it.
    struct S3Response: Sendable {
        var status: UInt
        var headers: HTTPHeaders
        var body: ByteBuffer

        var isSuccess: Bool { (200..<300).contains(self.status) }

        /// The name that S3 has given the error, if there is one.
        var code: String? { self.errorText(of: "Code") }

        /// Describes a response that does not prove its request.
        func failure(lacking proof: String) -> S3Failure {
            let start = "it responds with status \(self.status)"
            if self.isSuccess { return S3Failure(problem: "\(start), but without \(proof)") }
            return S3Failure(
                problem: [start, self.code, self.errorText(of: "Message")].compactMap { $0 }.joined(separator: ": "),
                isBrief: self.status >= 500 || [408, 409, 429].contains(self.status) || self.code == "RequestTimeout")
        }

        /// Returns the keys in a page of a listing, and the token of the next page if there is one.
        ///
        /// - Parameter tokens: The tokens of the earlier pages.
        func page(after tokens: Set<String>) throws -> (keys: [String], token: String?) {
            let xml = String(buffer: self.body)
            let token = Self.texts(of: "NextContinuationToken", in: xml).first ?? ""
            let isTruncated = Self.texts(of: "IsTruncated", in: xml).first
            guard self.isSuccess, xml.trimmed.hasSuffix("</ListBucketResult>"),
                isTruncated == "false" || isTruncated == "true" && !token.isEmpty && !tokens.contains(token)
            else { throw self.failure(lacking: "a whole list of objects") }
            return (Self.texts(of: "Key", in: xml), isTruncated == "true" ? token : nil)
        }

        private func errorText(of element: String) -> String? {
            if self.isSuccess { return nil }
            let xml = String(decoding: self.body.readableBytesView.prefix(4096), as: UTF8.self)
            return Self.texts(of: element, in: xml).first
        }

        /// Returns the content of all elements with a name.
        private static func texts(of element: String, in xml: String) -> [String] {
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
