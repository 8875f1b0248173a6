#if TLS
    import DqliteFiles
    import DqliteTransport
    import SwiftASN1
    import X509

    #if canImport(FoundationEssentials)
        import FoundationEssentials
    #else
        import Foundation
    #endif

    /// A directory with an authority, and with the certificates that it has issued.
    package struct CertificateFolder {
        private let path: String
        /// Receives a sentence for each change.
        private let report: (String) -> Void

        package init(path: String, report: @escaping (String) -> Void) {
            self.path = path.count > 1 && path.hasSuffix("/") ? String(path.dropLast()) : path
            self.report = report
        }

        /// Issues certificates, and first creates the directory and the authority if they do not exist.
        ///
        /// - Parameter replaces: Whether to renew certificates. This never creates an authority.
        package func issue(for holders: [Holder], days: Int, replaces: Bool) throws {
            for (position, holder) in holders.enumerated() {
                if holders[..<position].contains(where: { $0.name.lowercased() == holder.name.lowercased() }) {
                    throw CertificateRefusal("two certificates have the name \(holder.name)")
                }
                if !replaces, let file = [holder.name + ".crt", holder.name + ".key"].first(where: self.has) {
                    throw CertificateRefusal("\(self.path)/\(file) exists; to replace it, add --renew")
                }
                let earlier = try? self.certificates(in: holder.name + ".crt").first
                if let earlier, earlier.subject.description.contains("OU=" + TLSCertificate.nodeUnit) != holder.isNode {
                    let kind = holder.isNode ? "client" : "node"
                    throw CertificateRefusal("\(self.path)/\(holder.name).crt belongs to a \(kind); use another name")
                }
            }
            if !self.has("ca.crt"), !self.has("ca.key") {
                guard !replaces else {
                    throw CertificateRefusal(
                        "\(self.path) contains no authority, so there is nothing to renew; check the path, or omit "
                            + "--renew to create one")
                }
                do { try Files.ensureDirectory(self.path) } catch { throw CertificateRefusal("\(error)") }
                try self.save(try Authority(), besides: [])
            }
            let authority = try self.authorities().current
            for holder in holders {
                let issued = try authority.issue(for: holder, valid: Authority.validity(days: days))
                try self.write(issued.key, to: holder.name + ".key", isSecret: true)
                try self.write(issued.certificate, to: holder.name + ".crt")
                let owner =
                    holder.isNode ? "nodes at " + holder.hosts.joined(separator: ", ") : "the client " + holder.name
                self.report("Wrote \(self.path)/\(holder.name).crt and \(holder.name).key, for \(owner).")
            }
        }

        /// Returns the owners of the certificates that the authorities of this directory have issued.
        package func holders() throws -> [Holder] {
            let holders = try self.issued(by: try self.authorities().all).map { file, certificate in
                let hosts = (try certificate.extensions.subjectAlternativeNames ?? .init()).compactMap { name in
                    switch name {
                    case .dnsName(let name): name
                    case .ipAddress(let address): TLSCertificate.addressText(Array(address.bytes))
                    default: nil
                    }
                }
                let name = String(file.dropLast(4))
                // A copy under another name must not get the permissions of that name.
                let client = try DistinguishedName { CommonName(name) }
                let node = try DistinguishedName {
                    OrganizationalUnitName(TLSCertificate.nodeUnit)
                    CommonName(name)
                }
                if certificate.subject == client { return try Holder(client: name) }
                if certificate.subject == node { return try Holder(node: name, hosts: hosts) }
                throw CertificateRefusal(
                    "\(self.path)/\(file) was renamed, or made with another tool; move it away, or name what to renew")
            }
            guard !holders.isEmpty else { throw CertificateRefusal("\(self.path) contains no certificate to renew") }
            return holders
        }

        /// Creates an authority that issues all later certificates.
        package func addAuthority() throws {
            try self.save(try Authority(), besides: try self.certificates(in: "ca.crt"))
            self.report("Give ca.crt to all nodes and clients. After that, continue with --renew.")
        }

        package func dropOldAuthorities() throws {
            let (current, all) = try self.authorities()
            if let (file, _) = try self.issued(by: all.filter { $0 != current.certificate }).first {
                throw CertificateRefusal("\(self.path)/\(file) is from an earlier authority; use --renew, or delete it")
            }
            try self.write(try current.text, to: "ca.crt")
            self.report(
                "Wrote \(self.path)/ca.crt, which has only the newest authority. Give it to all nodes and clients.")
        }

        // MARK: Files

        /// After a crash between the two files, the earlier key still belongs to one of the certificates.
        private func save(_ authority: Authority, besides others: [Certificate]) throws {
            let earlier = try others.map { try $0.serializeAsPEM().pemString + "\n" }
            try self.write(try authority.text + earlier.joined(), to: "ca.crt")
            try self.write(try authority.key.serializeAsPEM().pemString + "\n", to: "ca.key", isSecret: true)
            self.report("Wrote \(self.path)/ca.crt and ca.key, for a new authority. Keep ca.key to yourself.")
        }

        private func authorities() throws -> (current: Authority, all: [Certificate]) {
            let all = try self.certificates(in: "ca.crt")
            guard let block = try self.blocks(in: "ca.key").first(where: \.isKey),
                let key = try? Certificate.PrivateKey(pemEncoded: block.text)
            else { throw CertificateRefusal("\(self.path)/ca.key contains no unencrypted key in the PEM format") }
            guard let certificate = all.first(where: { $0.publicKey == key.publicKey }) else {
                throw CertificateRefusal("\(self.path)/ca.key belongs to no certificate in ca.crt")
            }
            return (Authority(certificate: certificate, key: key), all)
        }

        private func issued(by authorities: [Certificate]) throws -> [(file: String, certificate: Certificate)] {
            try Files.names(in: self.path).sorted().compactMap { file in
                guard file.hasSuffix(".crt"), let certificate = try? self.certificates(in: file).first,
                    certificate.issuer != certificate.subject,
                    authorities.contains(where: {
                        $0.publicKey.isValidSignature(certificate.signature, for: certificate)
                    })
                else { return nil }
                return (file, certificate)
            }
        }

        private func has(_ file: String) -> Bool { Files.isReachable(self.path + "/" + file) }

        private func blocks(in file: String) throws(CertificateRefusal) -> [PEMBlock] {
            do { return PEMBlock.all(in: try SmallFile.read(self.path + "/" + file, limit: 1 << 20)) ?? [] } catch {
                throw CertificateRefusal("cannot read \(self.path)/\(file): \(error.reason)")
            }
        }

        private func certificates(in file: String) throws(CertificateRefusal) -> [Certificate] {
            let blocks = try self.blocks(in: file).filter(\.isCertificate)
            guard !blocks.isEmpty, let certificates = try? blocks.map({ try Certificate(pemEncoded: $0.text) }) else {
                throw CertificateRefusal(
                    "\(self.path)/\(file) contains no certificate in the PEM format, or a damaged one")
            }
            return certificates
        }

        /// Replaces a file in one step. A secret one is never readable by others, not even for a moment.
        private func write(_ text: String, to file: String, isSecret: Bool = false) throws(CertificateRefusal) {
            let (target, temporary) = ("\(self.path)/\(file)", "\(self.path)/.\(file).\(UInt32.random(in: 0 ... .max))")
            do {
                try Files.replace(
                    target, with: Array(text.utf8), through: temporary, permissions: isSecret ? 0o600 : 0o644,
                    syncsName: false)
            } catch {
                throw CertificateRefusal("cannot write \(target): \(error.reason)")
            }
        }
    }
#endif
