import DqliteProtocol
import Foundation
import Logging
import NIOCore
import NIOPosix
import Synchronization
import TestTraits
import Testing

@testable import DqliteNode

@Suite(.exclusive, .timeLimit(.minutes(1))) struct DutyTests {
    private let log = RecordedLog()
    private let state = Watchers(MemberState())
    private var messages: [String] { self.log.events.withLock { $0.map(\.message) } }

    private func run(_ duty: Duty) async {
        await duty.run(self.state, Logger(label: "test") { _ in self.log }, backoff: Backoff(first: .zero))
    }

    @Test func dutyBeginsAgainAfterAnError() async {
        let attempts = Watchers(0)
        await self.run(
            Duty(name: "test") {
                attempts.change { $0 += 1 }
                if attempts.current == 1 { throw PeerClientError.closed }
            })
        #expect(self.messages == ["A background task has failed; retrying", "A background task is done"])
        #expect(!self.state.current.mustEnd)
    }

    @Test func canceledDutyDoesNotStopTheNode() async {
        await withDiscardingTaskGroup { group in
            group.addTask {
                await self.run(Duty(name: "test", isVital: true) { try await Task.sleep(for: .seconds(99)) })
            }
            group.cancelAll()
        }
        #expect(self.messages == ["A background task was canceled"])
        #expect(!self.state.current.mustEnd)
    }

    @Test func nodeStopsIfItCannotRecordThatItHasJoined() async throws {
        try await withNode { first in
            var configuration = DqliteNodeConfiguration(
                address: .hostname("127.0.0.1", port: 0), dataDirectory: first.dataDirectory + "-2")
            (configuration.id, configuration.start) = (2, .join([first.address], role: .spare))
            configuration.dial = { [directory = configuration.dataDirectory] _, loop in
                // No file can be created where a folder is.
                mkdir(directory + "/identity.new", 0o700)
                return ClientBootstrap(group: loop).connect(host: "127.0.0.1", port: first.address.port ?? 0)
            }
            let node = DqliteNode(configuration: configuration, logger: Logger(label: "test") { _ in self.log })
            let error = await #expect(throws: DqliteNodeError.self) { try await node.run() }
            #expect(error?.message.contains("identity") == true)
            #expect(self.messages.contains("A background task has failed; stopping the node"))
        }
    }

    @Test(arguments: [false, true], [false, true])
    func nodeRepairsIdentityThatBreaksWhileItJoins(isMissing: Bool, votes: Bool) async throws {
        try await withNode { first in
            var configuration = DqliteNodeConfiguration(
                address: .hostname("127.0.0.1", port: 0), dataDirectory: first.dataDirectory + "-2")
            (configuration.id, configuration.start) = (2, .join([first.address], role: votes ? .voter : .spare))
            let dials = Watchers(0)
            configuration.dial = { [identity = configuration.dataDirectory + "/identity"] _, loop in
                if dials.current == 0 { #expect((isMissing ? unlink(identity) : truncate(identity, 20)) == 0) }
                dials.change { $0 += 1 }
                return ClientBootstrap(group: loop).connect(host: "127.0.0.1", port: first.address.port ?? 0)
            }
            let node = DqliteNode(configuration: configuration, logger: Logger(label: "test") { _ in self.log })
            try await withThrowingTaskGroup { group in
                group.addTask { try await node.run() }
                _ = try await node.waitUntilReady()
                while !self.messages.contains("Serving") { try await Task.sleep(for: .milliseconds(10)) }
                group.cancelAll()
            }
            #expect(self.messages.contains("Moved this node's data aside; receiving a fresh copy"))
            #expect(try DataDirectory(reading: configuration.dataDirectory).identity()?.nodeID == 2)
        }
    }

    @Test func ownerCancelsItsTasksAndWaitsForThem() async {
        let (tasks, ended) = (TaskOwner(), Watchers(0))
        await tasks.run {
            for _ in 0..<100 {
                let hasBegun = tasks.start {
                    try? await Task.sleep(for: .seconds(99))
                    ended.change { $0 += 1 }
                }
                #expect(hasBegun)
            }
        }
        let hasBegun = tasks.start {}
        #expect(ended.current == 100 && !hasBegun)
    }

    @Test func waitEndsWithChangeTimeoutOrCancellation() async throws {
        let state = self.state
        #expect(try await !state.wait(until: { $0.mustEnd }, atMost: .milliseconds(1)))
        let canceled = Task { try await state.wait(until: { $0.mustEnd }) }
        canceled.cancel()
        await #expect(throws: CancellationError.self) { try await canceled.value }
        async let hasEnded = state.wait(until: { $0.mustEnd })
        state.fail(DqliteNodeError(.engine, "first"))
        state.fail(DqliteNodeError(.engine, "second"))
        #expect(try await hasEnded)
        #expect(state.current.failure?.message == "first")
    }

    @Test func pausesDoubleUpToTheLimit() {
        let backoff = Backoff(first: .seconds(1), longest: .seconds(5))
        #expect([nil, .seconds(2), .seconds(4)].map(backoff.pause) == [.seconds(1), .seconds(4), .seconds(5)])
    }
}
