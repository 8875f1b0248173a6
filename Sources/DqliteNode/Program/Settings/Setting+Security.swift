import DqliteFiles
import DqliteTransport

/// The settings for TLS, permissions, and the secret.
extension Setting {
    static let security: [Setting] = [
        .tlsCertificate, .tlsKey, .tlsAuthority, .tlsServerName, .tlsMode, .permissions, .secretFile, .secret,
        .previousSecretFile, .previousSecret, .insecure,
    ]

    /// The settings that the commands for a running cluster have too.
    package static let tls: [Setting] = [.tlsCertificate, .tlsKey, .tlsAuthority, .tlsServerName]

    static let tlsCertificate = Setting(
        "tls-certificate", property: "tls.certificate",
        help: "A PEM file with the certificate that this node or client presents. Setting it enables TLS."
    ) { value, settings in settings.tls.certificate = value.text }

    static let tlsKey = Setting("tls-key", property: "tls.key", help: "A PEM file with the certificate's key.") {
        value, settings in settings.tls.key = value.text
    }

    static let tlsAuthority = Setting(
        "tls-ca", property: "tls.ca", help: "A PEM file with the certificate authorities (CAs) to trust."
    ) { value, settings in settings.tls.ca = value.text }

    private static let tlsServerName = Setting(
        "tls-server-name", property: "tls.serverName",
        help: "The name to expect in the certificates of nodes, instead of the hosts in their addresses."
    ) { value, settings in settings.tls.serverName = value.text }

    static let tlsMode = Setting(
        "tls-mode", .tlsMode, \.node.tlsMode, property: "tlsMode",
        help: """
            Enables TLS in a running cluster in three steps. With "accept", the node accepts TLS and plain text, and \
            connects in plain text. With "use", it accepts both, and connects with TLS. With "require", it allows only \
            TLS.
            """)

    static let permissions = Setting(
        "permissions", SettingFormat.path.optional, \.node.permissionsFile, property: "permissionsFile",
        rejectsEmptyVariable: true,
        help: """
            A file that says what each client may do. Without it, every client with a certificate from the CA may do \
            everything.
            """)

    static let secretFile = Setting(
        "secret-file", property: "secret",
        help: """
            A file with the secret of the cluster: at least 16 random bytes, the same on all nodes. The variable \
            DQLITE_SECRET can contain the secret instead. Nodes need none if they have certificates from "dqlite \
            certificates", or listen on a loopback address without TLS.
            """
    ) { value, settings in settings.node.secret = try Self.secret(inFile: value, settings) }

    // The secret has no flag, because other users can see the command line.
    static let secret = Setting(
        "secret", property: "secret", form: .variableOnly, rejectsEmptyVariable: true,
        help: "The secret of the cluster. Line breaks at its end do not count."
    ) { value, settings in settings.node.clusterSecret = Self.secret(in: value) }

    static let previousSecretFile = Setting(
        "previous-secret-file", property: "previousSecret",
        help: "A file with the secret that the new one replaces. Set it until all nodes have the new one."
    ) { value, settings in settings.node.previousSecret = try Self.secret(inFile: value, settings) }

    static let previousSecret = Setting(
        "previous-secret", property: "previousSecret", form: .variableOnly,
        help: "The secret that the new one replaces."
    ) { value, settings in settings.node.previousClusterSecret = Self.secret(in: value) }

    static let insecure = Setting(
        "insecure", .yesOrNo, \.node.allowsInsecureAddress, property: "allowsInsecureAddress", form: .toggle,
        help: "Allow an address that other machines can reach, although the node accepts plain text."
    ).needing(
        Need(setting: "tls-mode", value: " accept or use", isStrict: false) {
            !$0.node.requiresTLS || !$0.node.allowsInsecureAddress
        })

    private static func secret(in value: SettingValue) -> ClusterSecret {
        let literal = Array(value.literal.utf8)
        let bytes = value.place == nil ? ClusterSecret.withoutLineBreaks(literal) : Array(value.text.utf8)
        return ClusterSecret(bytes, writtenAs: literal)
    }

    private static func secret(inFile value: SettingValue, _ settings: NodeSettings) throws -> [UInt8] {
        do throws(FileError) {
            return ClusterSecret.withoutLineBreaks(try settings.files.read(value.text, limit: 4096))
        } catch {
            // Omit the path, because it may be the secret itself.
            throw value.error("cannot read the file that \(value.name) names: \(error.reason)")
        }
    }
}
