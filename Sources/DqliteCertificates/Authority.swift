#if TLS
    import Crypto
    import DqliteTransport
    import SwiftASN1
    import X509

    #if canImport(FoundationEssentials)
        package import FoundationEssentials
    #else
        package import Foundation
    #endif

    /// A certificate authority with its key.
    package struct Authority: Sendable {
        /// Certificates are valid from a little before their creation, because clocks differ.
        private static let clockSkew: TimeInterval = 3600
        private static let day: TimeInterval = 86_400

        let certificate: Certificate
        let key: Certificate.PrivateKey

        init(certificate: Certificate, key: Certificate.PrivateKey) {
            self.certificate = certificate
            self.key = key
        }

        /// Creates an authority. Its name is unique, so that errors and rotations can tell authorities apart.
        package init() throws {
            self.key = Certificate.PrivateKey(P256.Signing.PrivateKey())
            let identifier = SubjectKeyIdentifier(hash: self.key.publicKey)
            let digits = identifier.keyIdentifier.prefix(4).map { String(Int($0) + 256, radix: 16).dropFirst() }
            let name = try DistinguishedName { CommonName("dqlite authority " + digits.joined()) }
            let validity = Self.validity(days: 20 * 366)
            self.certificate = try Certificate(
                version: .v3, serialNumber: .init(), publicKey: self.key.publicKey, notValidBefore: validity.lowerBound,
                notValidAfter: validity.upperBound, issuer: name, subject: name,
                extensions: try Certificate.Extensions {
                    Critical(BasicConstraints.isCertificateAuthority(maxPathLength: 0))
                    Critical(KeyUsage(keyCertSign: true))
                    identifier
                }, issuerPrivateKey: self.key)
        }

        package static func validity(days: Int) -> ClosedRange<Date> {
            (Date.now - self.clockSkew)...(Date.now + TimeInterval(days) * self.day)
        }

        /// The authority's certificate in the PEM format.
        package var text: String { get throws { try self.certificate.serializeAsPEM().pemString + "\n" } }

        /// Returns a certificate and its new key in the PEM format. The certificate does not outlive the authority.
        package func issue(for holder: Holder, valid: ClosedRange<Date>) throws -> (certificate: String, key: String) {
            guard self.certificate.notValidAfter > .now else {
                throw CertificateRefusal("the authority has expired; create another one with --new-authority")
            }
            let key = Certificate.PrivateKey(P256.Signing.PrivateKey())
            let names = holder.hosts.map { host -> GeneralName in
                TLSCertificate.addressBytes(host).map { .ipAddress(ASN1OctetString(contentBytes: $0[...])) }
                    ?? .dnsName(host)
            }
            let issuer = try self.certificate.extensions.subjectKeyIdentifier
            let certificate = try Certificate(
                version: .v3, serialNumber: .init(), publicKey: key.publicKey, notValidBefore: valid.lowerBound,
                notValidAfter: min(valid.upperBound, self.certificate.notValidAfter), issuer: self.certificate.subject,
                subject: try DistinguishedName {
                    if holder.isNode { OrganizationalUnitName(TLSCertificate.nodeUnit) }
                    CommonName(holder.name)
                },
                extensions: try Certificate.Extensions {
                    Critical(BasicConstraints.notCertificateAuthority)
                    Critical(KeyUsage(digitalSignature: true))
                    try ExtendedKeyUsage(holder.isNode ? [.serverAuth, .clientAuth] : [.clientAuth])
                    if holder.isNode { SubjectAlternativeNames(names) }
                    if let issuer { AuthorityKeyIdentifier(keyIdentifier: issuer.keyIdentifier) }
                    SubjectKeyIdentifier(hash: key.publicKey)
                }, issuerPrivateKey: self.key)
            return (try certificate.serializeAsPEM().pemString + "\n", try key.serializeAsPEM().pemString + "\n")
        }
    }
#endif
