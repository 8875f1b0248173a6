import Dispatch
import DqliteClient
import DqliteNode
import DqliteTransport
import Foundation
import Logging
import NIOCore
import NIOPosix
import Synchronization
import TestSupport
import TestTraits
import Testing

/// A name whose lookups the test controls.
private final class Name: Sendable {
    enum Answer {
        case address(String)
        case failure, silence
    }

    let host = "\(UUID().uuidString).invalid"
    let answer = Mutex(Answer.address("127.0.0.1"))
    let lookups = Atomic(0)
    private let ended = DispatchSemaphore(value: 0)

    init(in resolver: HostResolver) {
        resolver.replaceLookup(of: self.host) { host in
            self.lookups.add(1, ordering: .relaxed)
            switch self.answer.withLock({ $0 }) {
            case .address(let text): return [try SocketAddress(ipAddress: text, port: 0)]
            case .silence:
                self.ended.wait()
                self.ended.signal()
            case .failure: break
            }
            throw LookupError(host: host, reason: "no such name")
        }
    }

    /// Ends the lookups that got no response.
    func end() { self.ended.signal() }
}

@Suite(.exclusive, .timeLimit(.minutes(2)))
struct HostNameTests {
    private let resolver = HostResolver()

    private func address(of host: String, limit: TimeAmount = .seconds(60)) async throws -> String? {
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        return try await self.resolver.addresses(of: host, waitingAtMost: limit, on: loop).get().first?.ipAddress
    }

    @Test func silentNameDelaysNoOtherAndHasOneLookup() async throws {
        let (silent, other) = (Name(in: self.resolver), Name(in: self.resolver))
        defer { silent.end() }
        silent.answer.withLock { $0 = .silence }
        for _ in 0..<3 {
            let error = await #expect(throws: LookupError.self) {
                try await self.address(of: silent.host, limit: .milliseconds(1))
            }
            #expect(error?.description == "cannot resolve \(silent.host): DNS has not responded in time")
        }
        #expect(try await self.address(of: other.host) == "127.0.0.1")
        #expect(try await self.address(of: "::1") == "::1")
        #expect(silent.lookups.load(ordering: .relaxed) <= 1)
    }

    @Test func lastAddressServesUntilThereIsAnother() async throws {
        let name = Name(in: self.resolver)
        defer { name.end() }
        #expect(try await self.address(of: name.host) == "127.0.0.1")
        name.answer.withLock { $0 = .failure }
        #expect(try await self.address(of: name.host) == "127.0.0.1")
        name.answer.withLock { $0 = .address("127.0.0.2") }
        while try await self.address(of: name.host) != "127.0.0.2" {}
        name.answer.withLock { $0 = .silence }
        #expect(try await self.address(of: name.host) == "127.0.0.2")
    }

    @Test func errorNamesTheHost() async throws {
        let name = Name(in: self.resolver)
        name.answer.withLock { $0 = .failure }
        let error = await #expect(throws: LookupError.self) { try await self.address(of: name.host) }
        #expect(error?.description == "cannot resolve \(name.host): no such name")
    }

    /// All names stop working when the leader fails, so nodes and client must have looked them up before.
    @Test(arguments: [false, true])
    func clusterFailsOverWithoutDNS(isSilent: Bool) async throws {
        let names = (0..<3).map { _ in Name(in: .shared) }
        defer { for name in names { name.end() } }
        let addresses = names.map { DqliteAddress.hostname($0.host, port: LoopbackPort.unassigned()) }
        let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        try await withTemporaryDirectoryAsync { path in
            let nodes = addresses.map { address in
                var configuration = DqliteNodeConfiguration(
                    address: .hostname("127.0.0.1", port: address.port!), dataDirectory: "\(path)/\(address.port!)")
                configuration.advertisedAddress = address
                configuration.start = .members(addresses)
                return DqliteNode(configuration: configuration, logger: logger)
            }
            let runs = nodes.map { node in Task { try await node.run() } }
            var configuration = DqliteClientConfiguration(seeds: addresses, database: "test")
            configuration.callTimeout = .seconds(60)
            for node in nodes { _ = try await node.waitUntilReady() }
            try await DqliteClient.withClient(configuration: configuration, logger: logger) { client in
                try await client.execute("CREATE TABLE t AS SELECT 1 AS a")
                while nodes.contains(where: { $0.status?.servers.count(where: { $0.role == .voter }) != 3 }) {
                    try await Task.sleep(for: .milliseconds(5))
                }
                for name in names { name.answer.withLock { $0 = isSilent ? .silence : .failure } }
                let leader = try #require(nodes.firstIndex { $0.status?.isServing == true })
                runs[leader].cancel()
                try await runs[leader].value
                #expect(try await client.value("SELECT a FROM t", as: Int.self) == 1)
                try await client.execute("INSERT INTO t VALUES (2)")
            }
            for run in runs { run.cancel() }
            for run in runs { try await run.value }
        }
    }
}
