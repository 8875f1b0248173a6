import Dispatch
import DqliteProtocol
import Logging
import NIOCore
import NIOEmbedded
import Synchronization
import TestTraits
import Testing

@testable import DqliteClient

@Suite(.exclusive, .timeLimit(.minutes(2))) struct CallSemaphoreTests {
    /// An event loop with simulated time, whose timers a test can count.
    private final class Timers: EventLoop {
        private let state = Mutex(
            (now: NIODeadline.uptimeNanoseconds(0), tasks: [(NIODeadline, @Sendable () -> Void)]()))

        var deadlines: [NIODeadline] { self.state.withLock { $0.tasks.map(\.0) } }
        var now: NIODeadline { self.state.withLock { $0.now } }
        var inEventLoop: Bool { true }

        func advance(to time: NIODeadline) {
            let due = self.state.withLock { state in
                state.now = time
                defer { state.tasks.removeAll { $0.0 <= time } }
                return state.tasks.filter { $0.0 <= time }
            }
            for (_, task) in due { task() }
        }

        func scheduleTask<T>(deadline: NIODeadline, _ task: @escaping @Sendable () throws -> T) -> Scheduled<T> {
            self.state.withLock { $0.tasks.append((deadline, { _ = try? task() })) }
            let promise = self.makePromise(of: T.self)
            promise.fail(EventLoopError.unsupportedOperation)
            return Scheduled(promise: promise) {}
        }

        func scheduleTask<T>(in delay: TimeAmount, _ task: @escaping @Sendable () throws -> T) -> Scheduled<T> {
            self.scheduleTask(deadline: self.now + delay, task)
        }

        func execute(_ task: @escaping @Sendable () -> Void) { task() }
        func shutdownGracefully(queue: DispatchQueue, _ callback: @escaping @Sendable ((any Error)?) -> Void) {}
    }

    @Test func semaphoresOfIdleDatabasesAreForgotten() async throws {
        let channel = EmbeddedChannel(
            handler: try ConnectionHandler(configuration: .init(), logger: Logger(label: "test")))
        let limits = CallLimits(for: try ConnectionLink(channel: channel, encoding: .protobuf), .init())
        _ = try channel.finish()
        var busy = try await limits.admit(.write, in: "busy", until: .distantFuture)
        for tenant in 0..<10 * 256 {
            var ticket = try await limits.admit(.write, in: "tenant-\(tenant)", until: .distantFuture)
            ticket.release()
        }
        #expect(limits.databaseCount <= 256)
        busy.release()
    }

    /// Each short call replaces the timer of the long one, which is set again afterward.
    @Test func timersDoNotPileUpBehindLongCall() async throws {
        let timers = Timers()
        let semaphore = CallSemaphore(limit: 1, eventLoop: timers)
        try await semaphore.take(until: .distantFuture)
        async let long: Void = semaphore.take(until: timers.now + .hours(24 * 365))
        while timers.deadlines.isEmpty { await Task.yield() }
        // The calls take ten times as long as a timer may last.
        for _ in 0..<100 {
            let deadline = timers.now + .milliseconds(1)
            async let short: Void? = try? semaphore.take(until: deadline)
            while !timers.deadlines.contains(deadline) { await Task.yield() }
            timers.advance(to: deadline)
            timers.advance(to: deadline + .seconds(7))
            #expect(await short == nil)
        }
        #expect(timers.deadlines.count <= 12)
        semaphore.release()
        try await long
    }
}
