#if TLS
    import DqliteMembership
    import DqliteTransport

    /// The reason why no certificate is issued.
    package struct CertificateRefusal: Error, CustomStringConvertible {
        package let description: String

        init(_ description: String) { self.description = description }
    }

    /// The owner of a certificate: a client, or one or more nodes.
    package struct Holder: Sendable {
        /// The common name, which is also the name of the files.
        package let name: String
        /// The DNS names and IP addresses of the nodes. A client has none.
        let hosts: [String]

        var isNode: Bool { !self.hosts.isEmpty }

        package init(client name: String) throws(CertificateRefusal) {
            self.name = try Self.checked(name)
            self.hosts = []
        }

        /// - Parameter lists: Hosts or addresses, separated by commas, semicolons, or spaces.
        package init(node name: String, hosts lists: [String]) throws(CertificateRefusal) {
            var hosts: [String] = []
            for text in lists.flatMap({ $0.split { $0.isWhitespace || ",;\"'".contains($0) } }).map(String.init) {
                let host =
                    DqliteAddress(text)?.host ?? (text.hasPrefix("[") ? String(text.dropFirst().dropLast()) : text)
                let name = (host.hasSuffix(".") ? String(host.dropLast()) : host).lowercased()
                let labels = name.dropFirst(name.hasPrefix("*.") ? 2 : 0).split(
                    separator: ".", omittingEmptySubsequences: false)
                let isName =
                    labels.allSatisfy { (1...63).contains($0.count) && $0.allSatisfy { Self.isPlain($0, or: "-_") } }
                    && labels.last?.allSatisfy(\.isNumber) == false
                guard isName || TLSCertificate.addressBytes(name) != nil else {
                    throw CertificateRefusal(
                        "\(text.debugDescription) is neither a host name in ASCII nor an IP address")
                }
                if !hosts.contains(name) { hosts.append(name) }
            }
            guard !hosts.isEmpty else { throw CertificateRefusal("the list of the nodes' hosts is empty") }
            self.name = try Self.checked(name)
            self.hosts = hosts
        }

        private static func isPlain(_ character: Character, or others: String) -> Bool {
            character.isASCII && (character.isLetter || character.isNumber || others.contains(character))
        }

        private static func checked(_ name: String) throws(CertificateRefusal) -> String {
            guard (1...64).contains(name.count), name.allSatisfy({ self.isPlain($0, or: "-_.@") }),
                !name.hasPrefix("."),
                !name.hasPrefix("-"), name.lowercased() != "ca"
            else {
                throw CertificateRefusal(
                    "\(name.debugDescription) cannot be the name of a certificate; use up to 64 ASCII letters, "
                        + "digits, and "
                        + "the signs -_.@, begin with a letter or a digit, and avoid \"ca\"")
            }
            return name
        }
    }
#endif
