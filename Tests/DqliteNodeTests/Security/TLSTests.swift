#if TLS
    import DqliteClient
    import DqliteFraming
    import DqliteProtocol
    import DqliteRaft
    import DqliteTransport
    import Foundation
    import Logging
    import NIOCore
    import NIOPosix
    import Synchronization
    import TestSupport
    import TestTraits
    import Testing

    @testable import DqliteNode

    @Suite(.exclusive, .timeLimit(.minutes(2)))
    struct TLSTests {
        @Test func bothSidesNameTheFlawOfAClient() async throws {
            try await SecureNode.with { node in
                #expect(await node.failure(try node.authority.issue("valid")) == "")
                #expect(
                    await node.failure(try node.authority.issue("old", days: -2 ... -1)).contains("it expired on 20"))
                try await node.log.wait(for: #"the client's certificate "old" expired on"#)
                #expect(
                    await node.failure(try node.authority.issue("early", days: 1...2)).contains("is not valid before"))
                var stranger = try TestAuthority(in: node.folder, named: "other").issue("stranger")
                #expect(await node.failure(stranger).contains(#"certificate "node" is from another authority"#))
                try await node.log.wait(for: "it does not trust the authority")
                stranger.ca = node.authority.path + ".crt"
                #expect(await node.failure(stranger).contains("it does not trust the authority"))
                try await node.log.wait(for: #"certificate "stranger" is from another authority"#)
                for encoding in [DqliteConnectionConfiguration.Encoding.protobuf, .dqlite] {
                    #expect(await node.failure(nil, encoding: encoding).contains("the node requires TLS"))
                }
                try await node.log.wait(for: "the other side does not use TLS")
            }
        }

        /// A client also asks for the status at the addresses of members, which are not among its seeds.
        @Test func statusVerifiesTheNameAtEachOfItsAddresses() async throws {
            HostResolver.shared.replaceLookup(of: "member.invalid") { _ in
                try ["127.0.0.1", "127.0.0.2"].map { try SocketAddress(ipAddress: $0, port: 0) }
            }
            try await SecureNode.with(hosts: "member.invalid") { node in
                var configuration = DqliteConnectionConfiguration()
                configuration.tls = try node.authority.issue("app").knowing(seeds: [.hostname("seed.invalid")])
                let address = DqliteAddress.hostname("member.invalid", port: try #require(node.running.address.port))
                let cluster = DqliteCluster(members: [address], configuration: configuration, logger: SecureNode.quiet)
                #expect(try await cluster.status().isHealthy)
            }
        }

        @Test(.realSockets) func clientVerifiesTheName() async throws {
            try await SecureNode.with(hosts: "*.db.example,10.0.0.1") { node in
                var tls = try node.authority.issue("app")
                #expect(await node.failure(tls).contains(#"valid for "*.db.example", "10.0.0.1", not for 127.0.0.1"#))
                try await node.log.wait(for: #"the client expects "127.0.0.1""#)
                // An address that the client has learned may have the name of a seed, but a seed needs its own.
                #expect(await node.failure(tls.knowing(seeds: [.hostname("a.db.example")])) == "")
                #expect(
                    await node.failure(tls.knowing(seeds: [.hostname("a.db.example"), node.running.address])) != "")
                for (name, isValid) in [
                    "A.db.example.": true, "10.0.0.1": true, "db.example": false, "a.b.db.example": false,
                ] {
                    tls.serverName = name
                    #expect(await node.failure(tls).isEmpty == isValid, "\(name)")
                }
            }
        }

        @Test func clientNeverFallsBackToPlainText() async throws {
            try await SecureNode.with {
                $0.tls = nil
            } _: { node in
                var configuration = DqliteClientConfiguration(seeds: [node.running.address], database: "shop")
                configuration.connection.tls = try node.authority.issue("app")
                (configuration.callTimeout, configuration.probeTimeout) = (.seconds(2), .seconds(10))
                let error = await #expect(throws: DqliteError.self) {
                    try await DqliteClient.withClient(configuration: configuration, logger: SecureNode.quiet) {
                        try await $0.execute("CREATE TABLE t (a)")
                    }
                }
                #expect(error?.description.contains("the other side does not use TLS") == true)
                try await node.log.wait(for: "this node has no certificates")
            }
        }

        @Test func nodeWarnsAndReloads() async throws {
            try await SecureNode.with(days: -100 ... -1) { node in
                var configuration = DqliteConnectionConfiguration()
                configuration.tls = try node.authority.issue("app", days: -100...1)
                #expect(await node.failure(configuration.tls).contains(#"the node's certificate "node" expired on"#))
                try await node.log.wait(for: "A certificate of this node has expired")
                let files = try node.authority.issue("node", hosts: "127.0.0.1", days: -100...10)
                try await node.log.wait(for: "A certificate of this node expires soon")
                let cluster = DqliteCluster(
                    members: [node.running.address], configuration: configuration, logger: SecureNode.quiet)
                let member = try #require(try await cluster.status().members.first)
                #expect(member.securityWarning?.contains(#"the certificate "node" expires on"#) == true)
                #expect(abs(Double(member.certificateExpiry ?? 0) - Date.now.timeIntervalSince1970 - 864_000) < 600)
                try await node.log.wait(for: "The certificate of a client expires soon")

                try Data(contentsOf: URL(filePath: node.authority.issue("other").key)).write(
                    to: URL(filePath: files.key))
                try await node.log.wait(for: "does not belong to the certificate")
                _ = try node.authority.issue("node", hosts: "127.0.0.1", days: 1...2)
                try await node.log.wait(for: "is not valid before")
                #expect(await node.failure(configuration.tls) == "")
            }
        }

        /// Returns whether the node accepts messages from a node with this certificate and this secret.
        private static func admits(_ node: SecureNode, _ tls: DqliteTLSConfiguration, secret: [UInt8]? = nil)
            async throws -> Bool
        {
            let context = try TLSCredentials(tls).reload()
            let greeter = Greeter(
                Greeter.Node(id: 7, address: "127.0.0.1:7", directory: DirectoryID(rawValue: 7), secret: secret),
                logger: SecureNode.quiet)
            node.log.events.withLock { $0 = [] }
            let channel = try await Connector.encrypting(Connector.dialPeer, tls) { context }(
                node.running.address.description, PeerEventLoop.group.next()
            ).get()
            defer { channel.close(promise: nil) }
            guard (try? await channel.eventLoop.flatSubmit { greeter.introduce(to: channel) }.get()) != nil else {
                return false
            }
            while channel.isActive {
                if node.running.node.member.withLock({ $0 })?.membership.transport.address(of: NodeID(7)) != nil {
                    return true
                }
                try await Task.sleep(for: .milliseconds(2))
            }
            return false
        }

        @Test(arguments: [nil, Array("0123456789abcdef".utf8)])
        func certificateOfClientAloneAdmitsNoPeer(secret: [UInt8]?) async throws {
            try await SecureNode.with {
                $0.secret = secret
            } _: { node in
                let (client, peer) = (try node.authority.issue("app"), try node.authority.issue("peer", hosts: "a"))
                #expect(try await !Self.admits(node, client))
                if secret != nil { #expect(try await !Self.admits(node, peer)) }
                #expect(try await Self.admits(node, secret == nil ? peer : client, secret: secret))
            }
        }

        @Test func stalledHandshakesKeepNoPeerOut() async throws {
            try await SecureNode.with {
                ($0.limits.connections, $0.limits.peerConnections, $0.timeouts.handshake) = (8, 8, .seconds(3))
            } _: { node in
                let tls = try node.authority.issue("app")
                let context = try TLSCredentials(tls).reload()
                var stalled: [any Channel] = []
                for number in 0..<40 {
                    // Half of them stall in the handshake of TLS, and the others in the greeting.
                    let dial =
                        number % 2 == 0 ? Connector.dialPeer : Connector.encrypting(Connector.dialPeer, tls) { context }
                    stalled.append(try await dial(node.running.address.description, PeerEventLoop.group.next()).get())
                    let bytes =
                        number % 2 == 0 ? ByteBuffer(bytes: [0x16, 3, 1, 2, 0, 1]) : ByteBuffer(string: "dqliter1")
                    try await stalled[number].writeAndFlush(bytes)
                }
                #expect(try await Self.admits(node, node.authority.issue("peer", hosts: "a")))
                while stalled.contains(where: \.isActive) { try await Task.sleep(for: .milliseconds(10)) }
            }
        }

        /// Otherwise, the event loops of clients could not run short reads themselves.
        @Test func connectionsOfPeersLeaveTheEventLoopsOfClients() async throws {
            let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
            try await SecureNode.with {
                $0.eventLoopGroup = group
            } _: { first in
                let tls = try first.authority.issue("second", hosts: "elsewhere")
                try await withNode {
                    ($0.tls, $0.start) = (tls, .join([first.running.address]))
                } _: { _ in
                    while first.running.node.status?.servers.count(where: { $0.role == .voter }) != 2 {
                        try await Task.sleep(for: .milliseconds(10))
                    }
                    #expect(try await !group.next().submit { PeerEventLoop.isSharedWithCaller }.get())
                }
            }
            try await group.shutdownGracefully()
        }
    }
#endif
