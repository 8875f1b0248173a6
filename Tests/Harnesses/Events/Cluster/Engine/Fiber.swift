import DqliteThreads

/// A separate thread for blocking work. It takes turns with the simulation's thread: while one runs, the other waits.
///
/// `@unchecked Sendable`: Only one of the two threads runs at a time, and they pass control under the lock.
final class Fiber: @unchecked Sendable {
    /// The fiber that runs the calling code, or `nil` on the simulation's thread.
    @TaskLocal static var current: Fiber?

    private let condition = Condition()
    /// The simulation's thread releases the work, because it may be the last owner of a node.
    private var body: (() -> Void)?
    private var hasStarted = false
    /// Whether the fiber has control.
    private(set) var isRunning = false
    private var hasEnded = false
    private var isCancelled = false
    /// The operation that the simulation starts when it gets control.
    private var request: (() -> Void)?
    /// The closure that the simulation calls when the work is done.
    private var ended: (() -> Void)?

    init(_ body: @escaping () -> Void) { self.body = body }

    /// Starts the work. Call this method, ``cancel()``, and the closures from ``wait(for:)`` only on the thread of the
    /// simulation.
    ///
    /// - Parameter ended: Called on the simulation's thread when the work is done.
    func start(_ ended: @escaping () -> Void) {
        self.ended = ended
        (self.hasStarted, self.isRunning) = (true, true)
        let hasThread = startThread {
            Self.$current.withValue(self) { self.body?() }
            self.hasEnded = true
            self.giveTurn()
        }
        precondition(hasThread, "cannot start a thread")
        self.awaitTurn()
    }

    /// Lets the simulation perform an operation, and waits for the result. Call this on the fiber's thread.
    ///
    /// - Parameter begin: Starts the operation on the simulation's thread. Its argument receives the result.
    /// - Returns: The result, or `nil` if the fiber was canceled.
    @discardableResult
    func wait<Result>(for begin: @escaping (@escaping (Result) -> Void) -> Void) -> Result? {
        if self.isCancelled { return nil }
        var result: Result?
        self.request = {
            begin {
                result = $0
                self.proceed()
            }
        }
        self.giveTurn()
        self.condition.withLock { while !self.isRunning { self.condition.wait() } }
        return result
    }

    /// Cancels the fiber. If its work has started, it runs to the end, but the current and all later calls of
    /// ``wait(for:)`` return `nil`.
    func cancel() {
        self.isCancelled = true
        self.request = nil
        self.ended = nil
        if self.hasStarted { self.proceed() }
    }

    private func proceed() {
        guard !self.hasEnded else { return }
        self.condition.withLock {
            self.isRunning = true
            self.condition.broadcast()
        }
        self.awaitTurn()
    }

    private func giveTurn() {
        self.condition.withLock {
            self.isRunning = false
            self.condition.broadcast()
        }
    }

    private func awaitTurn() {
        self.condition.withLock { while self.isRunning { self.condition.wait() } }
        guard self.hasEnded else { return self.request.take()?() ?? () }
        self.ended.take()?()
        self.body = nil
    }
}
