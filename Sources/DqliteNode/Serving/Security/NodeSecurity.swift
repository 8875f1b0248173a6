import DqliteFiles
import DqliteMembership
import DqliteProtocol
import DqliteTransport
import Logging
import Synchronization

/// The certificates and the permissions of a node. It follows the changes of their files.
final class NodeSecurity: Sendable, CustomReflectable {
    /// The pause between two readings of the files.
    private static let interval = Duration.milliseconds(500)
    private static let warningInterval = Duration.seconds(12 * 3600)

    let credentials: TLSCredentials
    let mode: DqliteNodeConfiguration.TLSMode
    private let permissionsFile: String?
    private let hasSecret: Bool
    /// Whether the node cannot start without the mark in its certificate.
    private let needsMark: Bool
    /// The host of this node, and those by which it finds its cluster.
    private let hosts: (own: [String], seeds: [String])
    /// The name that clients expect in the certificate, unless they find the cluster by a name.
    private let ownName: String?
    private let hasServerName: Bool
    /// Whether clients find the cluster by a name that all nodes share. They can use another one than the nodes do.
    private let isFoundByName: Bool
    /// The hosts of which clients expect one in the certificate, because an earlier certificate had them.
    private let expectedHosts = Mutex<[String]>([])
    private let files = SmallFile.Cache()
    private let permissions = Mutex(Permissions())
    /// Why the node does not use the current content of its files.
    private let problem = Mutex<String?>(nil)

    /// Returns `nil` if the node has no certificates. Reads no file.
    init?(_ configuration: DqliteNodeConfiguration) {
        guard let tls = configuration.tls else { return nil }
        self.credentials = TLSCredentials(tls, peerProtocol: ClientHello.peerProtocol(from: configuration.ownAddress))
        self.mode = configuration.tlsMode
        self.permissionsFile = configuration.permissionsFile
        self.hasSecret = configuration.secret != nil
        self.needsMark = configuration.requiresTLS && configuration.secret == nil && !configuration.seeds.isEmpty
        let address = configuration.advertisedAddress ?? configuration.address
        self.hosts = ([address].compactMap(\.host), configuration.seeds.compactMap(\.host))
        self.ownName = tls.serverName ?? address.host.flatMap { ["0.0.0.0", "::"].contains($0) ? nil : $0 }
        self.hasServerName = tls.serverName != nil
        if case .membersNamed = configuration.start {
            self.isFoundByName = true
        } else {
            // A node that has an IP address and finds its cluster by name, as in Kubernetes, has no lasting host.
            self.isFoundByName = address.host.map(Self.isName) == false && self.hosts.seeds.contains(where: Self.isName)
        }
    }

    private static func isName(_ host: String) -> Bool { TLSCertificate.addressBytes(host) == nil }

    /// Returns the names in a certificate by which clients may find the cluster.
    private func sharedNames(in own: TLSCertificate) -> [String] {
        guard self.isFoundByName else { return [] }
        return self.hasServerName ? self.hosts.seeds.filter(own.isValid(forHost:)) : own.hosts.filter(Self.isName)
    }

    /// Whether a list says what each client may do.
    var hasPermissions: Bool { self.permissionsFile != nil }

    func right(of client: String, for database: String?) -> Right {
        self.hasPermissions ? self.permissions.withLock { $0.right(of: client, for: database) } : .administer
    }

    /// Returns the settings that decide who may connect and do what, which all members should share (rule 49).
    static func accessSettings(of security: NodeSecurity?) -> [LeaderSetting] {
        func digest(of elements: [[UInt8]]?) -> String {
            guard let elements else { return "" }
            let hashes: [[UInt8]] = Set(elements).map(SHA256.hash).sorted { $0.lexicographicallyPrecedes($1) }
            return String(SHA256.checksum(hashes.flatMap(\.self)), radix: 16)
        }
        let grants: [[UInt8]]? =
            security?.hasPermissions == true ? security?.permissions.withLock { $0.encodedGrants } : nil
        return [
            LeaderSetting(name: "permissions", text: digest(of: grants)),
            LeaderSetting(name: "tls-ca", text: digest(of: security?.credentials.current?.authorityBytes)),
            LeaderSetting(name: "tls-mode", text: security.map { "\($0.mode)" } ?? ""),
        ]
    }

    /// Reads the files for the first time. Blocks on disk I/O.
    func load() throws(DqliteNodeError) {
        let permissions = try self.readPermissions()
        do { try self.credentials.reload { self.objection(to: $0, permissions) } } catch {
            throw DqliteNodeError(.invalidConfiguration, "\(error)")
        }
        if let permissions { self.permissions.withLock { $0 = permissions } }
        self.noteHosts()
    }

    /// Returns why the node could not start with a certificate, or why other nodes would no longer accept it.
    private func objection(to own: TLSCertificate, _ permissions: Permissions?) -> String? {
        guard !own.isNode else { return nil }
        let reliesOnMark = self.mode == .require && !self.hasSecret && self.credentials.current?.own.isNode == true
        if self.needsMark || reliesOnMark {
            return "the certificate \(own.label) is not marked as a node's, so the other nodes would reject it; add "
                + "OU=\(TLSCertificate.nodeUnit) to its subject, or set the same secret on all nodes "
                + "(--secret-file or DQLITE_SECRET)"
        }
        guard let path = self.permissionsFile, permissions?.right(of: own.name, for: nil) != .administer else {
            return nil
        }
        return "\(path) must let every node administer, because their certificates lack "
            + "OU=\(TLSCertificate.nodeUnit); add the line: \(own.label) administer"
    }

    private func readPermissions() throws(DqliteNodeError) -> Permissions? {
        guard let path = self.permissionsFile else { return nil }
        let permissions = try Permissions(lines: try TextFile.lines(of: path, from: self.files, isRepeated: true))
        if let own = self.credentials.current?.own, let reason = self.objection(to: own, permissions) {
            throw DqliteNodeError(.invalidConfiguration, reason)
        }
        return permissions
    }

    /// Records the hosts under which the current certificate serves clients, unless it lacks the expected ones.
    private func noteHosts() {
        guard let own = self.credentials.current?.own, self.lostHostWarning == nil else { return }
        let hosts: [[String]] = [self.hosts.own, self.hosts.seeds, self.sharedNames(in: own)]
        let valid = hosts.map { $0.filter(own.isValid(forHost:)) }
        self.expectedHosts.withLock { $0 = valid.first { !$0.isEmpty } ?? [] }
    }

    private var hostWarning: String? {
        if let warning = self.lostHostWarning { return warning }
        guard let own = self.credentials.current?.own, let name = self.ownName,
            !own.isValid(forHost: name), self.sharedNames(in: own).isEmpty
        else { return nil }
        // The address of a node that is found by name will not last.
        let host: String = self.isFoundByName && !self.hasServerName ? self.hosts.seeds.first ?? name : name
        return "the certificate \(own.label) is valid for \(own.hostList), but not for \(host); renew it with this "
            + "host, or set the name that clients expect (--tls-server-name)"
    }

    private var lostHostWarning: String? {
        let expected = self.expectedHosts.withLock { $0 }
        guard let own = self.credentials.current?.own, let host = expected.first,
            !expected.contains(where: own.isValid(forHost:))
        else { return nil }
        return "the certificate \(own.label) is valid for \(own.hostList), but no longer for \(host)"
    }

    private var permissionsWarning: String? {
        guard let path = self.permissionsFile, self.permissions.withLock({ $0.isEmpty }) else { return nil }
        return "\(path) grants nothing, so only nodes have access"
    }

    /// Adds the state of the certificates to the report of the node.
    func describe(in report: inout NodeReport) {
        report.tlsMode = "\(self.mode)"
        report.certificateExpiry = UInt64(max(1, self.credentials.current?.firstToExpire.end ?? 0))
        report.securityWarning = [
            self.expiryWarning, self.credentials.current?.distrust, self.hostWarning, self.permissionsWarning,
            self.problem.withLock { $0 },
        ].compactMap(\.self).joined(separator: "; ")
    }

    private var expiryWarning: String? {
        guard let first = self.credentials.current?.firstToExpire, first.expiresSoon else { return nil }
        return "the certificate \(first.label) \(first.expiry)"
    }

    /// Applies changes of the files, and warns before a certificate expires. Runs until the task is canceled.
    ///
    /// A file that is being written can be incomplete. So a list of permissions and a problem count only after two
    /// equal readings.
    ///
    /// - Parameter databases: Returns the names of the databases, or `nil` while the node may not know all of them.
    func watch(logger: Logger, databases: () -> [String]?) async throws {
        var context = self.credentials.current
        var last: (permissions: Permissions?, problem: String?)
        var warned: (text: String, time: ContinuousClock.Instant)?
        func warn(_ message: Logger.Message, _ reason: String?) {
            if let reason { logger.warning(message, metadata: ["reason": "\(reason)"]) }
        }
        func warnAboutCertificate() {
            warn("Other nodes will reject the certificate of this node", self.credentials.current?.distrust)
            warn("Clients may reject the certificate of this node", self.hostWarning)
        }
        var unchecked: Permissions?
        func reportPermissions() {
            warn("The list of permissions is empty", self.permissionsWarning)
            unchecked = self.permissions.withLock { $0.isEmpty ? nil : $0 }
            for (client, grants) in unchecked?.summaries ?? [] {
                logger.notice("A client has permissions", metadata: ["client": "\(client)", "grants": "\(grants)"])
            }
        }
        warnAboutCertificate()
        reportPermissions()
        while true {
            if let permissions = unchecked, let names = databases() {
                unchecked = nil
                let unknown = permissions.names(matchingNoneOf: names).joined(separator: ", ")
                if !unknown.isEmpty {
                    logger.warning(
                        "The permissions name databases that do not exist yet",
                        metadata: ["names": "none matches \(unknown)"])
                }
            }
            if let text = self.expiryWarning, text != warned?.text || warned?.time ?? .now < .now - Self.warningInterval
            {
                warned = (text, .now)
                let hasExpired = context?.firstToExpire.secondsLeft ?? 0 < 0
                logger.log(
                    level: hasExpired ? .error : .warning,
                    "A certificate of this node \(hasExpired ? "has expired" : "expires soon"); renew it",
                    metadata: ["reason": "\(text)"])
            }
            try await Task.sleep(for: Self.interval)
            let reading = try await blocking { self.read() }
            if let current = self.credentials.current, current !== context {
                context = current
                logger.notice("Loaded new certificates", metadata: ["certificate": "\(current.own.expiry)"])
                self.noteHosts()
                warnAboutCertificate()
            }
            if let permissions = reading.permissions, permissions == last.permissions,
                self.permissions.withLock({ exchange(&$0, with: permissions) }) != permissions
            {
                logger.notice("Loaded new permissions")
                reportPermissions()
            }
            if reading.problem == last.problem,
                self.problem.withLock({ exchange(&$0, with: reading.problem) }) != reading.problem,
                let problem = reading.problem
            {
                logger.error(
                    "Cannot use a changed file; keeping its earlier content", metadata: ["error": "\(problem)"])
            }
            last = reading
        }
    }

    private func read() -> (permissions: Permissions?, problem: String?) {
        var (permissions, problem): (Permissions?, String?)
        let current = self.permissions.withLock { $0 }
        do { try self.credentials.reload { self.objection(to: $0, current) } } catch { problem = "\(error)" }
        do { permissions = try self.readPermissions() } catch { problem = "\(error)" }
        return (permissions, problem)
    }

    // A program may log its whole configuration.
    var customMirror: Mirror { Mirror(self, children: []) }
}
