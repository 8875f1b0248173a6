import DqliteRaft
import Synchronization
import TestTraits
import Testing

@testable import DqliteNode

/// A read counts only a round that began after it (rule 28), and each read gets exactly one result.
@Suite(.exclusive) struct SharedRoundsTests {
    /// Lets a test decide when the sending thread runs, and when a round ends.
    private final class Network: RaftTransport {
        let scheduled = Mutex<[@Sendable () -> Void]>([])
        let rounds = Mutex<[SharedRounds.Done]>([])
        let results = Mutex<[String]>([])

        func send(_ envelopes: [Envelope]) {}
        func update(_ configuration: Configuration) {}
        func send(_ message: ReadIndexMessage, to node: NodeID) {}
        func onSendingThread(_ body: @escaping @Sendable () -> Void) { self.scheduled.withLock { $0.append(body) } }

        func read(_ name: String, in shared: SharedRounds) {
            shared.confirm { isConfirmed in
                self.results.withLock { $0.append("\(name) \(isConfirmed)") }
            } beginRound: { done in
                self.rounds.withLock { $0.append(done) }
            }
        }

        func runSendingThread() { for body in self.scheduled.withLock({ exchange(&$0, with: []) }) { body() } }

        /// Ends the rounds that have begun, and returns the results since the last call.
        func endRounds(_ isConfirmed: Bool) -> [String] {
            for done in self.rounds.withLock({ exchange(&$0, with: []) }) { done(isConfirmed) }
            return self.results.withLock { exchange(&$0, with: []) }
        }
    }

    private let network = Network()

    @Test(arguments: [true, false]) func readsShareTheFirstRoundThatBeginsAfterThem(isConfirmed: Bool) {
        let shared = SharedRounds(limit: 8, transport: self.network) { MonotonicInstant(.zero) }
        self.network.read("a", in: shared)
        self.network.read("b", in: shared)
        self.network.runSendingThread()
        for name in ["c", "d", "e", "f", "g"] {
            self.network.read(name, in: shared)
            self.network.runSendingThread()
        }
        #expect(self.network.rounds.withLock { $0.count } == 4)
        #expect(self.network.endRounds(isConfirmed) == ["a", "b", "c", "d", "e"].map { "\($0) \(isConfirmed)" })

        self.network.read("h", in: shared)
        self.network.runSendingThread()
        #expect(self.network.rounds.withLock { $0.count } == 1)
        #expect(self.network.endRounds(true) == ["f true", "g true", "h true"])
        #expect(self.network.scheduled.withLock { $0.isEmpty })
    }

    @Test(arguments: [(100, 2), (1000, 4)]) func fastNetworkHasFewerRounds(microseconds: Int, width: Int) {
        let now = Mutex(Duration.zero)
        let shared = SharedRounds(limit: 8, transport: self.network) { MonotonicInstant(now.withLock { $0 }) }
        for count in [1, 6] {
            for _ in 0..<count {
                self.network.read("a", in: shared)
                self.network.runSendingThread()
            }
            #expect(self.network.rounds.withLock { $0.count } == min(count, width))
            now.withLock { $0 += .microseconds(microseconds) }
            _ = self.network.endRounds(true)
        }
    }

    @Test func readsAboveTheLimitFail() {
        let shared = SharedRounds(limit: 2, transport: self.network) { MonotonicInstant(.zero) }
        for name in ["a", "b", "c"] { self.network.read(name, in: shared) }
        self.network.runSendingThread()
        #expect(self.network.endRounds(true) == ["c false", "a true", "b true"])
    }

    @Test func stopFailsEachReadOnce() {
        let shared = SharedRounds(limit: 8, transport: self.network) { MonotonicInstant(.zero) }
        self.network.read("running", in: shared)
        self.network.runSendingThread()
        self.network.read("waiting", in: shared)
        shared.stop()
        self.network.read("late", in: shared)
        #expect(self.network.endRounds(true) == ["running false", "waiting false", "late false"])
    }
}
