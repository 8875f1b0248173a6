import DqliteEngine
import NIOCore
import Synchronization

/// Limits the number of concurrent dumps, because each needs disk space for a copy of a database.
///
/// If all permits are in use, a new dump takes the permit of the client that has not read for the longest time.
final class DumpPermits: Sendable {
    /// A permit for one dump. It is returned when the last reference to it is released, because a dump can end in many
    /// places between the engine and the socket.
    final class Permit: Sendable {
        private let permits: DumpPermits
        fileprivate let number: UInt64

        fileprivate init(_ permits: DumpPermits, number: UInt64) {
            self.permits = permits
            self.number = number
        }

        deinit { _ = self.permits.state.withLock { $0.dumps.removeValue(forKey: self.number) } }

        /// Records that the client has to read a part before the dump continues. `end` ends the dump if another client
        /// needs the permit.
        func beginWait(now: NIODeadline = .now(), end: @escaping @Sendable () -> Void) {
            self.permits.state.withLock { $0.dumps[self.number]?.wait = (now, end) }
        }

        /// Records that the client has read the part.
        func endWait() { _ = self.permits.state.withLock { $0.dumps[self.number]?.wait.take() } }
    }

    /// Release waits outside of the lock, because their closures can hold the last reference to another permit.
    private struct Dump {
        var wait: (since: NIODeadline, end: @Sendable () -> Void)?
    }

    private struct State {
        var dumps: [UInt64: Dump] = [:]
        var lastNumber: UInt64 = 0
    }

    private let count: Int
    private let state = Mutex(State())

    init(count: Int) { self.count = count }

    /// The time that a client has to read a part while others wait for a permit.
    static let maximumWait = TimeAmount.seconds(1)

    /// Copies a database if a permit is available. `completion` is called on any thread. It must keep the permit for as
    /// long as it needs the copy.
    func copy(
        _ database: String, from storage: any Storage,
        completion: @escaping @Sendable (Result<any DumpSource, EngineError>, Permit?) -> Void
    ) {
        guard let permit = self.take() else {
            return completion(
                .failure(.busy("\(self.count) dumps are in progress, which is the limit; try again later")), nil)
        }
        storage.copy(database: database) { completion($0, permit) }
    }

    /// Returns a permit, or `nil` if all are in use by clients that read their dumps.
    func take(now: NIODeadline = .now()) -> Permit? {
        let (number, end) = self.state.withLock { state -> (UInt64?, (@Sendable () -> Void)?) in
            var end: (@Sendable () -> Void)?
            if state.dumps.count >= self.count {
                let waits = state.dumps.compactMap { number, dump in dump.wait.map { (number, $0) } }
                guard let (number, wait) = waits.min(by: { $0.1.since < $1.1.since }),
                    wait.since + Self.maximumWait <= now
                else { return (nil, nil) }
                state.dumps[number] = nil
                end = wait.end
            }
            state.lastNumber += 1
            state.dumps[state.lastNumber] = Dump()
            return (state.lastNumber, end)
        }
        end?()
        return number.map { Permit(self, number: $0) }
    }
}
