#if TLS
    import DqliteClient
    import DqliteProtocol
    import Foundation
    import NodeProcess
    import Synchronization
    import TestSupport
    import TestTraits
    import Testing

    @testable import DqliteNode

    /// Replaces the certificate of a running node with one from openssl.
    @Suite(.exclusive, .timeLimit(.minutes(3)))
    struct RenewalTests {
        private static let functions = """
            set -e; key="-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
            root() { openssl req -x509 $key -subj /CN=cluster-ca -keyout $1.key -out $1.crt; }
            issue() { openssl req -x509 $key -subj $2 -CA $3.crt -CAkey $3.key -keyout $1.key -out $1.crt \
                -addext subjectAltName=IP:${4:-127.0.0.1} -addext basicConstraints=CA:FALSE; }
            middle() {
                printf '[ca]\\ndefault_ca=d\\n[d]\\ndatabase=index\\nserial=serial\\nnew_certs_dir=.\\n' >conf
                printf 'policy=p\\ncopy_extensions=copy\\n[p]\\ncommonName=supplied\\n' >>conf
                : >index; echo 01 >serial
                openssl req $key -subj /CN=middle -addext basicConstraints=CA:TRUE -keyout middle.key -out request
                openssl ca -batch -config conf -md sha256 -cert ca.crt -keyfile ca.key -in request -notext \
                    -startdate 20200101000000Z -enddate $1 -out middle.crt
                issue new $node middle; cat middle.crt >>new.crt
            }
            node=/OU=dqlite-node/CN=node

            """

        /// Renews the certificate with a command that creates `new.crt`. Returns whether the node has loaded it, and
        /// the warning in its status, which a new client has asked for.
        private func renew(
            _ command: String, permissions: String? = nil, hasSecret: Bool = false,
            _ check: @escaping @Sendable (_ isLoaded: Bool, _ warning: String) -> Void
        ) async throws {
            try await PrintedCluster.with { cluster in
                let path = cluster.path
                try await cluster.run(
                    Self.functions + "root ca; issue old $node ca; issue ops /CN=ops ca; \(command)\n"
                        + "cat old.crt old.key >node.pem; cat new.crt new.key >new.pem")
                try await SecureNode.with(permissions: permissions) {
                    $0.tls = .init(certificate: path + "/node.pem", key: path + "/node.pem", ca: path + "/ca.crt")
                    if hasSecret { $0.secret = Array("0123456789abcdef".utf8) }
                } _: { node in
                    try #require(rename(path + "/new.pem", path + "/node.pem") == 0)
                    func has(_ text: String) -> Bool {
                        node.log.events.withLock { $0.contains { $0.message.hasPrefix(text) } }
                    }
                    while !has("Loaded new certificates"), !has("Cannot use a changed file") {
                        try await Task.sleep(for: .milliseconds(10))
                    }
                    var configuration = DqliteConnectionConfiguration()
                    configuration.tls = .init(
                        certificate: path + "/ops.crt", key: path + "/ops.key", ca: path + "/ca.crt")
                    var report = await node.failure(configuration.tls)
                    if report.isEmpty {
                        let members = DqliteCluster(
                            members: [node.running.address], configuration: configuration, logger: SecureNode.quiet)
                        report = try await members.status().members.first?.securityWarning ?? ""
                    } else if has("Loaded new certificates"), report.contains("wrong name") {
                        while !has("Clients may reject") { try await Task.sleep(for: .milliseconds(10)) }
                    }
                    check(has("Loaded new certificates"), report)
                }
            }
        }

        @Test(arguments: [
            ("root other; issue new $node other", "although one has the same name"),
            ("middle 20210101000000Z", #"the certificate "middle" expired on 2021-01-01"#),
            ("middle 20900101000000Z; openssl x509 -in new.crt -out new.crt", "lacks an intermediate"),
            ("issue new /CN=node ca", "is not marked as a node's"),
        ])
        func nodeKeepsItsCertificateIfOthersWouldRejectTheNewOne(command: String, reason: String) async throws {
            try await self.renew(command) { #expect(!$0 && $1.contains(reason), "\($1)") }
        }

        @Test func nodeKeepsItsCertificateIfItCouldNotStartWithTheNewOne() async throws {
            try await self.renew("issue new /CN=node ca", permissions: "ops administer", hasSecret: true) {
                #expect(!$0 && $1.contains("must let every node administer"), "\($1)")
            }
        }

        @Test func nodeLoadsValidChain() async throws {
            try await self.renew("middle 20900101000000Z") { #expect($0 && $1.isEmpty, "\($1)") }
        }

        @Test func nodeWarnsIfItsHostIsGone() async throws {
            try await self.renew("issue new $node ca 10.0.0.1") { #expect($0 && $1.contains("wrong name"), "\($1)") }
        }

        /// Clients in Kubernetes use another service than the nodes do, and the address of a pod does not last.
        @Test(
            arguments: [
                ("dqlite", nil, ""), ("dqlite-nodes", nil, ""), ("dqlite", "dqlite", ""),
                ("dqlite", "other", "but not for other;"), ("10.0.0.9", nil, "but not for dqlite-nodes;"),
            ] as [(String, String?, String)])
        func podNeedsAnyNameInItsCertificate(host: String, serverName: String?, warning: String) throws {
            try withTemporaryDirectory { path in
                var configuration = DqliteNodeConfiguration(address: .hostname("10.0.0.1"), dataDirectory: path)
                configuration.start = .membersNamed([.hostname("dqlite-nodes")], count: 3)
                configuration.tls = try TestAuthority(in: path).issue("node", hosts: host)
                configuration.tls?.serverName = serverName
                let security = try #require(NodeSecurity(configuration))
                try security.load()
                var report = NodeReport()
                security.describe(in: &report)
                let found = report.securityWarning
                #expect(warning.isEmpty ? found.isEmpty : found.contains(warning), "\(found)")
            }
        }

        /// BoringSSL does not verify the certificate of a session that a client resumes.
        @Test(.realTime("a client of OpenSSL")) func expiredClientCannotResumeItsSession() async throws {
            try await SecureNode.with { node in
                try await PrintedCluster.with { shell in
                    /// Asks for the leader in the dqlite encoding. Returns `true` if the node responds.
                    func isServed(_ options: String) async throws -> Bool {
                        let word = #"\1\0\0\0\0\0\0\0"#
                        return try await shell.attempt(
                            """
                            rm -f response ended
                            { printf '\(word)\(word)\(word)'
                              until [ -s response -o -e ended ]; do sleep 0.02; done; } |
                            { openssl s_client -quiet -no_ign_eof -connect \(node.running.address) \
                            \(options) >response; touch ended; }; test -s response
                            """
                        ).status == 0
                    }
                    let tls = try node.authority.issue("app", days: -1...(8.0 / 86400))
                    let versions = ["tls1_2", "tls1_3"]
                    for version in versions {
                        let identity = "-cert \(tls.certificate) -key \(tls.key)"
                        try #require(try await isServed("-\(version) \(identity) -sess_out \(version)"))
                        try #require(try await isServed("-\(version) -sess_in \(version)"))
                    }
                    while await node.failure(tls).isEmpty { try await Task.sleep(for: .milliseconds(100)) }
                    try await Task.sleep(for: .seconds(1))  // Certificates count whole seconds.
                    for version in versions { #expect(try await !isServed("-\(version) -sess_in \(version)")) }
                }
            }
        }
    }
#endif
