import DqliteFraming
import DqliteProtocol
import NIOCore
import Synchronization
import TestTraits
import Testing

@testable import DqliteClient

/// Slow links, for longer than the scenarios of all clients can afford, and with exact times.
@Suite(.exclusive) struct SlowLinkTests {
    private static func useDefaults(_ configuration: inout DqliteClientConfiguration) {
        (configuration.probeTimeout, configuration.livenessTimeout) = (.milliseconds(500), .seconds(1))
    }

    /// Returns a leader that answers nothing while a statement arrives, and afterward only that one, or none.
    private static func receiving(forSeconds seconds: Int64, responds: Bool) -> FakeCluster.Respond {
        { cluster, _, exchange in
            cluster.state.withLock { ($0.silent, $0.unreachable) = ([0], [1, 2]) }
            let loop: any EventLoop = exchange.channel.eventLoop
            for quarter in 0...4 * seconds {
                loop.scheduleTask(in: .milliseconds(250 * quarter)) {
                    var report = ByteBuffer()
                    report.writeEnvelope(Response(requestID: exchange.request.requestID, more: true, body: nil))
                    exchange.channel.writeAndFlush(report, promise: nil)
                }
            }
            if responds { loop.scheduleTask(in: .milliseconds(1000 * seconds + 1)) { try exchange.respond(done) } }
        }
    }

    @Test func uploadOutlastsAllLimitsButThatOfItsCall() async throws {
        try await FakeCluster.with(.protobuf, respond: Self.receiving(forSeconds: 40, responds: true)) { cluster in
            try await cluster.client(Self.useDefaults) { client in try await client.execute("DELETE FROM t") }
            #expect(cluster.requests == ["0: DELETE FROM t"])
        }
    }

    @Test(arguments: [(0, 3000), (4, 5000)])
    func silenceEndsAnUpload(seconds: Int64, milliseconds: Int) async throws {
        let leader: FakeCluster.Respond = Self.receiving(forSeconds: seconds, responds: false)
        try await FakeCluster.with(.protobuf, respond: leader) { cluster in
            try await cluster.client(Self.useDefaults) { client in
                try await client.withConnection { _ in }
                await cluster.simulation.wait { !client.board.members.isEmpty }
                let time: Duration = await cluster.simulation.time {
                    let error = await #expect(throws: DqliteError.self) { try await client.execute("DELETE FROM t") }
                    #expect(error?.message?.contains("livenessTimeout") == true)
                }
                #expect(time > .seconds(seconds) && time <= .milliseconds(milliseconds + 10))
            }
        }
    }

    @Test func leaderThatHasStoppedIsNotCalledSlow() async throws {
        let stop: FakeCluster.Respond = { cluster, _, _ in cluster.state.withLock { $0.unreachable = [0, 1, 2] } }
        try await FakeCluster.with(.dqlite, respond: stop) { cluster in
            try await cluster.client(Self.useDefaults) { client in
                let error = await #expect(throws: DqliteError.self) { try await client.execute("DELETE FROM t") }
                #expect(error?.message == "the leader has stopped, or cannot be reached")
            }
        }
    }

    @Test(arguments: bothEncodings)
    func distantLeaderIsFoundAndKept(_ encoding: WireEncoding) async throws {
        let slowly: FakeCluster.Respond = { _, _, exchange in
            exchange.channel.eventLoop.scheduleTask(in: .seconds(15)) { try exchange.respond(done) }
        }
        try await FakeCluster.with(encoding, respond: slowly) { cluster in
            cluster.simulation.latency = .milliseconds(800)
            cluster.state.withLock { $0.unreachable = [1, 2] }
            try await cluster.client(Self.useDefaults) { client in try await client.execute("DELETE FROM t") }
            #expect(cluster.requests == ["0: DELETE FROM t"])
        }
    }
}
