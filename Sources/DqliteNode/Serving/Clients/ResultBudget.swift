import NIOCore
import Synchronization

/// Limits how many bytes of results wait on one connection until its client reads them.
///
/// The engine's threads add the bytes that they produce. The connection's event loop removes them after writing them to
/// the socket.
final class ResultBudget: Sendable {
    private struct State {
        var pending = 0
        var waiting: [any PausedResult] = []
    }

    private let limit: Int
    private let state = Mutex(State())

    init(limit: Int) { self.limit = limit }

    /// The number of waiting bytes.
    var pending: Int { self.state.withLock { $0.pending } }

    /// Adds bytes of a result that continues.
    ///
    /// - Returns: `true` if the result may continue now. Otherwise, the budget resumes it later.
    func add(_ count: Int, of result: any PausedResult) -> Bool {
        self.state.withLock { state in
            state.pending += count
            guard state.pending >= self.limit else { return true }
            state.waiting.append(result)
            return false
        }
    }

    /// Adds the last bytes of a result.
    func add(_ count: Int) { self.state.withLock { $0.pending += count } }

    /// Removes bytes that were written or dropped, and resumes as many results as fit into the budget.
    ///
    /// Call this with zero when a result ends or is blocked without adding bytes. That result may have been resumed in
    /// place of another one, which can continue now.
    func remove(_ count: Int) {
        var room = self.state.withLock { state in
            state.pending -= count
            // Each resumed result adds one part. Further results are resumed when the part is written or the result
            // ends.
            return (self.limit - state.pending + Self.expectedPartSize - 1) / Self.expectedPartSize
        }
        while room > 0 {
            let result = self.state.withLock { $0.waiting.isEmpty ? nil : $0.waiting.removeFirst() }
            guard let result else { return }
            if result.resumeAfterOutput() { room -= 1 }
        }
    }

    private static let expectedPartSize = 64 << 10
}

/// A result that waits until the client has read more.
protocol PausedResult: AnyObject, Sendable {
    /// Resumes the result.
    ///
    /// - Returns: `false` if the result has ended or is not waiting.
    func resumeAfterOutput() -> Bool
}

extension ChannelHandlerContext {
    /// Writes bytes. When they have been written, removes `counted` bytes from the budget.
    func write(_ bytes: ByteBuffer, counted: Int, in budget: ResultBudget) {
        guard counted > 0 else { return self.write(NIOAny(bytes), promise: nil) }
        let written = self.eventLoop.makePromise(of: Void.self)
        written.futureResult.whenComplete { _ in budget.remove(counted) }
        self.write(NIOAny(bytes), promise: written)
    }
}
