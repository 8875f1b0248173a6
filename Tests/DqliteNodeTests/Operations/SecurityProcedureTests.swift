#if TLS
    import DqliteClient
    import Foundation
    import Logging
    import NIOCore
    import NIOPosix
    import NodeProcess
    import Synchronization
    import TestTraits
    import Testing

    /// Performs the procedures of `docs/security.md`.
    @Suite(.exclusive, .realTime("OpenSSL in a pipeline"), .blocking, .timeLimit(.minutes(5)))
    struct SecurityProcedureTests {
        private static let files = "--tls-certificate tls/node.crt --tls-key tls/node.key --tls-ca tls/ca.crt"

        /// Runs `body` while a client inserts rows, all of which must succeed and be stored once.
        private static func underLoad(_ cluster: PrintedCluster, isEncrypted: Bool, _ body: () async throws -> Void)
            async throws
        {
            var configuration = DqliteClientConfiguration(
                seeds: (1...3).compactMap { DqliteAddress(cluster.address($0)) }, database: "bookmarks")
            (configuration.callTimeout, configuration.probeTimeout) = (.seconds(20), .seconds(5))
            let tls = cluster.path + "/tls/"
            if isEncrypted {
                configuration.connection.tls = .init(
                    certificate: tls + "shop.crt", key: tls + "shop.key", ca: tls + "ca.crt")
            }
            let end = cluster.path + "/" + UUID().uuidString
            async let writing: Void = DqliteClient.withClient(configuration: configuration, logger: SecureNode.quiet) {
                client in
                try await client.execute("DROP TABLE IF EXISTS visit; CREATE TABLE visit (n)")
                var count = 0
                repeat {
                    try await client.execute("INSERT INTO visit VALUES (\(count))")
                    count += 1
                    try await Task.sleep(for: .milliseconds(10))
                } while !FileManager.default.fileExists(atPath: end)
                #expect(try await client.value("SELECT count(*) FROM visit", as: Int.self) == count)
            }
            try await body()
            try "".write(toFile: end, atomically: false, encoding: .utf8)
            try await writing
        }

        private static func restartEach(_ cluster: PrintedCluster, _ options: String) async throws {
            for machine in 1...3 {
                cluster.stop(machine)
                try cluster.startMembers([machine], options: options)
                try await cluster.wait {
                    try await cluster.http(machine, "GET /readyz HTTP/1.0").hasPrefix("HTTP/1.1 200")
                }
            }
        }

        private static func issue(_ cluster: PrintedCluster) async throws {
            try await cluster.run(
                "dqlite certificates tls --nodes 10.0.0.1:9001,10.0.0.2:9001,10.0.0.3:9001 --client shop")
        }

        @Test(.fullSizeOnly) func clusterMovesToTLSAndChangesItsSecret() async throws {
            try await PrintedCluster.with { cluster in
                try cluster.start(1, 2, 3)
                try await cluster.fill()
                try await Self.issue(cluster)
                try await Self.underLoad(cluster, isEncrypted: false) {
                    try await Self.restartEach(cluster, Self.files + " --tls-mode accept")
                    #expect(
                        try await cluster.run("dqlite status --members 10.0.0.1:9001").contains(
                            "still accepts plain text"))
                    try await Self.restartEach(cluster, Self.files + " --tls-mode use")
                }
                try await Self.underLoad(cluster, isEncrypted: true) {
                    try await Self.restartEach(cluster, Self.files)
                    try await cluster.run("mv secret old-secret && head -c 32 /dev/urandom | base64 > secret")
                    try await Self.restartEach(cluster, Self.files + " --previous-secret-file old-secret")
                    try await Self.restartEach(cluster, Self.files)
                }
                #expect(!cluster.hasLogged("Rejected another node") && !cluster.hasLogged("TLS has failed"))
                #expect(
                    try await cluster.attempt("dqlite status --members 10.0.0.1:9001").errors.contains("requires TLS"))
            }
        }

        @Test(.fullSizeOnly) func certificatesAndAuthorityChange() async throws {
            try await PrintedCluster.with { cluster in
                try await Self.issue(cluster)
                try await cluster.run("dqlite certificates tls --client ops && cp -r tls old")
                try "shop write bookmarks\nops administer\n".write(
                    toFile: cluster.path + "/permissions", atomically: true, encoding: .utf8)
                for machine in 1...3 {
                    let printed = """
                        dqlite node --address 10.0.0.1:9001 --members 10.0.0.1:9001,10.0.0.2:9001,10.0.0.3:9001 \
                        --data-dir /var/lib/dqlite --tls-certificate tls/node.crt --tls-key tls/node.key \
                        --tls-ca tls/ca.crt
                        """
                    try cluster.start(
                        machine,
                        printed.replacing("s 10.0.0.1:9001 ", with: "s 10.0.0.\(machine):9001 ")
                            + " --permissions permissions")
                }
                let export =
                    "export DQLITE_TLS_CERTIFICATE=tls/ops.crt DQLITE_TLS_KEY=tls/ops.key DQLITE_TLS_CA=tls/ca.crt"
                func run(_ command: String) async throws { try await cluster.run(export + "; " + command) }
                try await cluster.wait {
                    try await cluster.attempt(export + "; dqlite status --members 10.0.0.1:9001").status == 0
                }
                try await Self.underLoad(cluster, isEncrypted: true) {
                    for (step, command) in [
                        """
                        dqlite certificates tls --renew \
                        --nodes 10.0.0.1:9001,10.0.0.2:9001,10.0.0.3:9001,10.0.0.4:9001
                        """,
                        "dqlite certificates tls --new-authority",
                        "dqlite certificates tls --renew", "dqlite certificates tls --drop-old-authorities",
                    ].enumerated() {
                        try await run(command)
                        try await cluster.wait {
                            (1...3).allSatisfy { cluster.log($0).ranges(of: "Loaded new certificates").count > step }
                        }
                        // A new leader needs new connections.
                        try await run("dqlite transfer --members 10.0.0.1:9001")
                    }
                }
                try await run("dqlite verify --members 10.0.0.1:9001 && dqlite member list --members 10.0.0.1:9001")
                try await run(
                    "dqlite upgrade --members 10.0.0.1:9001 && dqlite database delete --members 10.0.0.1:9001 bookmarks"
                )
                let old = try await cluster.attempt(
                    export
                        + "; dqlite status --members 10.0.0.1:9001 --tls-certificate old/ops.crt --tls-key old/ops.key")
                #expect(old.errors.contains("does not trust the authority"))
            }
        }

        /// All bytes between the nodes and to the commands pass a relay. Without TLS, the marker must appear.
        @Test(arguments: sized([true], full: [true, false]))
        func portsShowNoRows(isEncrypted: Bool) async throws {
            try await PrintedCluster.with { cluster in
                try await Self.issue(cluster)
                let files = isEncrypted ? Self.files : ""
                let capture = Capture()
                var relays: [any Channel] = []
                defer { for relay in relays { relay.close(promise: nil) } }
                for machine in 1...2 {
                    relays.append(try await capture.relay(to: DqliteAddress(cluster.address(machine))!.port!))
                }
                let addresses = relays.map { "127.0.0.1:\($0.localAddress!.port!)" }
                func start(_ machine: Int, _ options: String) throws {
                    try cluster.start(
                        machine,
                        "dqlite node --address 10.0.0.\(machine):9001 --advertise \(addresses[machine - 1]) "
                            + "--data-dir DIR --checkpoint-pages 100 \(files) \(options)"
                    )
                }
                func check(_ phase: String) { #expect(capture.takeMarker() != isEncrypted, "\(phase)") }
                let fill =
                    "dqlite sql --members \(addresses[0]) \(files) shop \"CREATE TABLE IF NOT EXISTS t (a); "
                    + "INSERT INTO t VALUES ('\(Capture.marker)' || hex(zeroblob(700000)))\""
                try start(1, "")
                try await cluster.wait { cluster.output(1).contains("READY") }
                try await cluster.wait {
                    try await cluster.run(fill)
                    return !FileManager.default.fileExists(
                        atPath: cluster.directory(1) + "/log/segment-0000000000000001")
                }
                check("writes")
                try start(2, "--join \(addresses[0])")
                try await cluster.wait {
                    cluster.log(2).contains("Installed a snapshot") && cluster.output(2).contains("READY")
                }
                check("snapshot")
                try await cluster.run(
                    "dqlite sql --members \(addresses[0]) \(files) shop 'INSERT INTO t SELECT a FROM t LIMIT 1'")
                check("entries")
                try await cluster.run(
                    "dqlite backup --members \(addresses[0]) \(files) shop copy.db && grep -q \(Capture.marker) copy.db"
                )
                check("backup")
            }
        }
    }

    /// Forwards connections, and looks for a marker in their bytes.
    private final class Capture: Sendable {
        static let marker = "MARKER-IN-A-ROW"
        private let hasMarker = Atomic(false)

        func takeMarker() -> Bool { self.hasMarker.exchange(false, ordering: .relaxed) }

        func relay(to port: Int) async throws -> any Channel {
            try await ServerBootstrap(group: .singletonMultiThreadedEventLoopGroup).childChannelInitializer {
                accepted in
                ClientBootstrap(group: accepted.eventLoop).connect(host: "127.0.0.1", port: port).flatMapThrowing {
                    onward in
                    try accepted.pipeline.syncOperations.addHandler(Forwarder(to: onward, capture: self))
                    try onward.pipeline.syncOperations.addHandler(Forwarder(to: accepted, capture: self))
                }
            }.bind(host: "127.0.0.1", port: 0).get()
        }

        private final class Forwarder: ChannelInboundHandler {
            typealias InboundIn = ByteBuffer
            private let other: any Channel
            private let capture: Capture
            private var tail = Data()

            init(to other: any Channel, capture: Capture) { (self.other, self.capture) = (other, capture) }

            func channelRead(context: ChannelHandlerContext, data: NIOAny) {
                let bytes = self.unwrapInboundIn(data)
                let window = self.tail + bytes.withUnsafeReadableBytes { Data($0) }
                if window.range(of: Data(Capture.marker.utf8)) != nil {
                    self.capture.hasMarker.store(true, ordering: .relaxed)
                }
                self.tail = Data(window.suffix(Capture.marker.count - 1))
                self.other.writeAndFlush(bytes, promise: nil)
            }

            func channelInactive(context: ChannelHandlerContext) {
                self.other.writeAndFlush(ByteBuffer()).whenComplete { [other] _ in other.close(promise: nil) }
            }
        }
    }
#endif
