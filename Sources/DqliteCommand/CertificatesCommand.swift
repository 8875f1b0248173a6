import ArgumentParser
import DqliteCertificates
import DqliteTransport

/// `dqlite certificates`, which creates and renews the files for TLS.
struct CertificatesCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "certificates",
        abstract: "Create a certificate authority (CA), and certificates for mutual TLS.",
        discussion: """
            Creates ca.crt and ca.key if the directory has no CA yet, and NAME.crt and NAME.key for each certificate. \
            Give each machine ca.crt and its own two files. Keep ca.key secret, because anyone who has it can issue \
            any certificate.
            """)

    @Argument(help: "The directory for the files.", completion: .directory)
    var directory: String

    @Option(
        help: ArgumentHelp(
            "Issue a certificate for nodes at these hosts, separated by commas. Ports are ignored.",
            valueName: "hosts"))
    var nodes: [String] = []

    @Option(help: ArgumentHelp("The name of the --nodes certificate, if each node has its own.", valueName: "name"))
    var nodeName = "node"

    @Option(help: ArgumentHelp("Issue a certificate for a client. You can repeat this option.", valueName: "name"))
    var client: [String] = []

    @Option(help: "The number of days for which the new certificates are valid. A CA is valid for 20 years.")
    var days = 730

    @Flag(help: "Replace the named certificates and their keys. If you name none, replace all.")
    var renew = false

    @Flag(help: "Create a new CA, which issues all later certificates. The old CAs remain in ca.crt.")
    var newAuthority = false

    @Flag(help: "Remove the old CAs from ca.crt.")
    var dropOldAuthorities = false

    func validate() throws {
        guard (1...7300).contains(self.days) else { throw ValidationError("--days must be from 1 to 7300") }
        let issues = self.renew || !self.nodes.isEmpty || !self.client.isEmpty
        switch [issues, self.newAuthority, self.dropOldAuthorities].count(where: \.self) {
        case 0: throw ValidationError("name what to issue, with --nodes or --client")
        case 1: break
        default:
            throw ValidationError(
                "each step of a rotation must reach all machines before the next one; use --new-authority and "
                    + "--drop-old-authorities alone")
        }
    }

    /// A key and its certificate belong together, so the brief work continues after a signal.
    func run() async throws { try await cancelingOnSignals { [self] in try self.writeFiles() } }

    private func writeFiles() throws {
        #if TLS
            let folder = CertificateFolder(path: self.directory) { print(Terminal.safe($0)) }
            if self.newAuthority { return try folder.addAuthority() }
            if self.dropOldAuthorities { return try folder.dropOldAuthorities() }
            var holders = try self.client.flatMap { $0.split(separator: ",", omittingEmptySubsequences: false) }
                .map { try Holder(client: String($0)) }
            if !self.nodes.isEmpty { holders.insert(try Holder(node: self.nodeName, hosts: self.nodes), at: 0) }
            try folder.issue(for: holders.isEmpty ? folder.holders() : holders, days: self.days, replaces: self.renew)
        #else
            throw TLSFailure.notBuilt
        #endif
    }
}
