import Synchronization

/// Why a member stops before its service does. The threads of the engine and the log report it.
final class Ending: Sendable {
    private struct State {
        var failure: String?
        var mayReplaceData = false
    }

    /// Ends when the member has to stop.
    let stream: AsyncStream<Never>
    private let continuation: AsyncStream<Never>.Continuation
    private let state = Mutex(State())

    init() { (self.stream, self.continuation) = AsyncStream.makeStream() }

    /// The first reason why the node has failed, or `nil` if it has not.
    var failure: String? { self.state.withLock { $0.failure } }
    /// Whether the node is damaged, and the cluster no longer depends on its data.
    var mayReplaceData: Bool { self.state.withLock { $0.mayReplaceData } }

    func fail(_ message: String) {
        self.state.withLock { $0.failure = $0.failure ?? message }
        self.end()
    }

    func replaceData() {
        self.state.withLock { $0.mayReplaceData = true }
        self.end()
    }

    func end() { self.continuation.finish() }
}
