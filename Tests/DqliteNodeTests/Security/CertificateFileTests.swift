#if TLS
    import DqliteClient
    import DqliteTransport
    import Foundation
    import NodeProcess
    import TestTraits
    import Testing

    @testable import DqliteNode
    import TestSupport

    /// Tests files from other tools, and checks those of `dqlite certificates` with openssl.
    @Suite(.exclusive, .timeLimit(.minutes(3)))
    struct CertificateFileTests {
        /// An intermediate authority, and a node whose certificate has its name only as an alternative name, as
        /// cert-manager issues it by default.
        @Test(arguments: sampled(["rsa:2048", "ec -pkeyopt ec_paramgen_curve:P-384", "ed25519"]))
        func filesFromOpenSSLWork(algorithm: String) async throws {
            try await PrintedCluster.with { cluster in
                try await cluster.run(
                    """
                    set -e; new() { name=$1; shift; openssl req -x509 -nodes -days 90 -newkey \(algorithm) \
                    -keyout $name.key -out $name.crt "$@"; }; new ca -subj /CN=Root; \
                    new middle -subj /CN=Middle -CA ca.crt -CAkey ca.key; leaf="-CA middle.crt -CAkey middle.key \
                    -addext basicConstraints=CA:false"; \
                    new node -subj /O=Shop $leaf -addext subjectAltName=IP:127.0.0.1,DNS:db; \
                    new app -subj '/CN=My app' $leaf; cat middle.crt >>node.crt; \
                    { openssl x509 -in app.crt -text; cat middle.crt; } | awk '{print $0 "\\r"}' >windows.crt; \
                    openssl pkey -in app.key -traditional -out old.key || cp app.key old.key; \
                    printf 'db administer\\r\\n"My app" write shop\\r\\n' >permissions
                    """)
                try cluster.startMembers(
                    [1, 2], "10.0.0.1:9001,10.0.0.2:9001",
                    options: "--tls-certificate node.crt --tls-key node.key --tls-ca ca.crt --permissions permissions")
                let sql =
                    "dqlite sql --members 10.0.0.1:9001 --tls-certificate windows.crt --tls-key old.key --tls-ca ca.crt"
                try await cluster.wait {
                    try await cluster.attempt(sql + " shop 'CREATE TABLE IF NOT EXISTS t (a)'").status == 0
                }
                #expect(try await cluster.attempt(sql + " other 'SELECT 1'").errors.contains(#"client "My app" read"#))
            }
        }

        @Test(.realTime("OpenSSL in a pipeline")) func commandIssuesWhatOpenSSLAccepts() async throws {
            try await PrintedCluster.with { cluster in
                try await cluster.run(
                    "umask 0; dqlite certificates t --nodes 'db.example:1, [::1]:1' --client app --days 3")
                try await cluster.run(
                    """
                    set -e; check="openssl verify -x509_strict -CAfile t/ca.crt -purpose"; \
                    $check sslclient t/app.crt t/node.crt; \
                    $check sslserver -verify_hostname db.example -verify_ip ::1 t/node.crt; \
                    if $check sslserver t/app.crt; then exit 1; fi; openssl x509 -in t/app.crt -checkend 250000; \
                    ! openssl x509 -in t/app.crt -checkend 270000
                    """)
                #expect(
                    try await cluster.run("ls -ld t t/*.key | cut -c 2-10")
                        == "rwx------\nrw-------\nrw-------\nrw-------\n")
                let before = try await cluster.run("cat t/*")
                for (arguments, message) in [
                    "--client new --client app": "t/app.crt exists", "--client ../a": "cannot be the name",
                    "--client CA --renew": "cannot be the name", "--nodes 10.0.0.256 --renew": "neither a host name",
                    "": "name what to issue", "--new-authority --renew": "each step",
                    "--client a,A": "two certificates", "--renew --client node": "belongs to a node",
                ] {
                    let ended = try await cluster.attempt("dqlite certificates t " + arguments)
                    #expect(ended.status != 0 && ended.errors.contains(message), "\(ended.errors)")
                }
                #expect(try await cluster.run("cat t/*") == before)
                try await cluster.run("dqlite certificates t --new-authority")
                #expect(
                    try await cluster.attempt("dqlite certificates t --drop-old-authorities").errors.contains("--renew")
                )
            }
        }

        @Test func unusableFilesAreExplained() async throws {
            try await withTemporaryDirectoryAsync { path in
                let authority = try TestAuthority(in: path)
                let (good, other) = (try authority.issue("node", hosts: "a"), try authority.issue("app"))
                let key = try String(contentsOfFile: good.key, encoding: .utf8)
                func file(_ data: Data) throws -> String {
                    let name = path + "/" + UUID().uuidString
                    try data.write(to: URL(filePath: name))
                    return name
                }
                func problem(_ change: (inout DqliteTLSConfiguration) throws -> Void) rethrows -> String {
                    var tls = good
                    try change(&tls)
                    do { try TLSCredentials(tls, peerProtocol: "a").reload() } catch { return "\(error)" }
                    return ""
                }
                #expect(try problem { $0.key = try file(key.data(using: .utf16)!) }.hasSuffix("saved as UTF-8"))
                let windows = "\u{feff}" + key.replacing("\n", with: "\r\n")
                #expect(try problem { $0.key = try file(Data(windows.utf8)) } == "")
                #expect(try problem { $0.key = try file(Data(key.replacing("\n", with: " ").utf8)) } == "")
                #expect(try problem { $0.key = try file(Data(key.dropLast(40).utf8)) }.contains("incomplete"))
                #expect(
                    try problem { $0.key = try file(Data(key.replacing("PRIVATE", with: "ENCRYPTED PRIVATE").utf8)) }
                        .contains("is encrypted"))
                #expect(problem { $0.key = other.key }.contains("does not belong"))
                #expect(problem { $0.key = key }.hasSuffix("has the content of a file, but must be its path"))
                #expect(problem { $0.key = path + "/missing" }.contains("No such file"))
                #expect(problem { $0.certificate = good.key }.contains("contains no certificate"))
                #expect(problem { $0.ca = good.certificate }.contains("no root authority"))
                #expect(problem { $0 = other }.contains(#"needs the usages "server auth" and "client auth""#))
            }
        }

        @Test(arguments: [
            (["DQLITE_TLS_KEY": "k"], "TLS needs a path in DQLITE_TLS_CERTIFICATE and DQLITE_TLS_CA too"),
            (["DQLITE_PERMISSIONS": "p"], "DQLITE_PERMISSIONS needs certificates"),
            (["DQLITE_TLS_MODE": "use"], "DQLITE_TLS_MODE needs certificates"),
            (["DQLITE_PREVIOUS_SECRET": "0123456789abcdef"], "DQLITE_PREVIOUS_SECRET needs DQLITE_SECRET"),
            (
                [
                    "DQLITE_TLS_CERTIFICATE": "c", "DQLITE_TLS_KEY": "k", "DQLITE_TLS_CA": "a",
                    "DQLITE_TLS_MODE": "use", "DQLITE_PERMISSIONS": "p",
                ], "needs the mode require"
            ),
        ])
        func incompleteSettingsAreRejected(variables: [String: String], message: String) {
            let error = #expect(throws: DqliteNodeError.self) {
                try NodeSettings.program.reading(variables: variables.merging(["DQLITE_DATA": "d"]) { $1 }).node
                    .validate()
            }
            #expect(error?.message.contains(message) == true)
        }
    }
#endif
