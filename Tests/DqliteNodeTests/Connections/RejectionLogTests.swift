import DqliteProtocol
import DqliteTransport
import Logging
import NIOCore
import NIOPosix
import Synchronization
import TestTraits
import Testing

@testable import DqliteNode

@Suite(.exclusive, .timeLimit(.minutes(2)))
struct RejectionLogTests {
    @Test func eachReasonIsLoggedOncePerInterval() {
        let recorded = RecordedLog()
        let log = RejectionLog(logger: Logger(label: "test") { _ in recorded })
        let start = NIODeadline.uptimeNanoseconds(0)
        for second: Int64 in 0...10 { log.log(.tooManyClients, now: start + .seconds(second), metadata: [:]) }
        log.log(.setup, now: start + .seconds(10), metadata: [:])
        let events = recorded.events.withLock { $0 }
        #expect(events.map(\.level) == [.warning, .warning, .error])
        #expect(events.map { $0.metadata["dqlite.rejected"] } == ["1", "10", "1"])
    }

    @Test func failedSetupIsLogged() async throws {
        struct NoCertificate: Error {}
        let recorded = RecordedLog()
        try await withNode(logger: Logger(label: "test") { _ in recorded }) {
            $0.acceptedChannelInitializer = { _ in throw NoCertificate() }
        } _: { node in
            #expect(try await TestConnection.with(node.address) { await $0.isClosed() })
            while !recorded.events.withLock({ $0.contains { $0.metadata["error"] == "NoCertificate()" } }) {
                try await Task.sleep(for: .milliseconds(1))
            }
        }
    }

    @Test func clientAboveLimitIsLogged() async throws {
        let recorded = RecordedLog()
        try await withNode(logger: Logger(label: "test") { _ in recorded }) {
            $0.limits.connections = 1
        } _: { node in
            try await node.opened { _ in
                for _ in 0..<3 {
                    let isClosed = try await node.connected { await $0.isClosed() }
                    #expect(isClosed)
                }
            }
        }
        let warnings = recorded.events.withLock { $0.filter { $0.level == .warning } }
        #expect(warnings.map(\.message) == ["Rejected a client, because the limit for connections is reached"])
    }

    /// `TCP_NODELAY` has the same number as `SO_DEBUG`, which only a privileged process can set.
    @Test(.realTime("the options of real sockets")) func connectionsSendWithoutDelayAndNeedNoPrivilege() async throws {
        let accepted = Mutex<(any Channel)?>(nil)
        try await withNode {
            $0.acceptedChannelInitializer = { channel in accepted.withLock { $0 = channel } }
        } _: { node in
            let dialed = try await Connector.dialPeer(node.address.description, PeerEventLoop.group.next()).get()
            defer { dialed.close(promise: nil) }
            while accepted.withLock({ $0 == nil }) { try await Task.sleep(for: .milliseconds(1)) }
            for channel in [dialed, accepted.withLock { $0! }] {
                #expect(try await channel.getOption(.tcpOption(.tcp_nodelay)).get() != 0)
                #expect(try await channel.getOption(.socketOption(.init(rawValue: 1))).get() == 0)
            }
        }
    }
}
