#if TLS
    import NIOSSL

    extension TLSCertificate {
        init(_ certificate: NIOSSLCertificate) {
            func text(_ names: [SSLCertificateName]) -> String { names.map(\.value).joined(separator: ", ") }
            var (hosts, identifiers): ([String], [String]) = ([], [])
            let alternatives = certificate._subjectAlternativeNames()
            for name in alternatives {
                let bytes = Array(name.contents)
                if name.nameType == .ipAddress, let address = Self.addressText(bytes) { hosts.append(address) }
                if name.nameType == .dnsName { hosts.append(String(decoding: bytes, as: UTF8.self)) }
                if [.dnsName, .uri].contains(name.nameType) {
                    identifiers.append(String(decoding: bytes, as: UTF8.self))
                }
            }
            let subject = certificate.subjectName
            let commonName = subject.last { $0.type == .commonName }?.value
            if alternatives.isEmpty, let commonName { hosts = [commonName] }
            // BoringSSL enforces the usages. They are read here only to explain errors.
            let usages = certificate._extensions.first { $0.objectIdentifier == NIOSSLObjectIdentifier("2.5.29.37") }
                .map { Array($0.data) }
            func allows(_ purpose: UInt8) -> Bool { usages?.contains([6, 8, 0x2b, 6, 1, 5, 5, 7, 3, purpose]) ?? true }
            self.init(
                name: commonName ?? identifiers.first ?? "",
                isNode: subject.contains(SSLCertificateName(Self.nodeUnit, .organizationalUnit)), hosts: hosts,
                subject: text(subject), issuer: text(certificate.issuerName), start: Int(certificate.notValidBefore),
                end: Int(certificate.notValidAfter), allowsServer: allows(1), allowsClient: allows(2))
        }
    }
#endif
