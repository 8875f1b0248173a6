import DqliteEngine
import NIOPosix

/// Runs a blocking closure on a thread of NIO's thread pool.
func blocking<Value: Sendable>(_ body: @escaping @Sendable () throws -> Value) async throws -> Value {
    try await NIOThreadPool.singleton.runIfActive(body)
}

/// Runs a blocking closure on another thread, and interrupts its statements if the task is canceled.
func interruptible<Value: Sendable>(
    _ body: @escaping @Sendable (PlainDatabase.Interruption) throws -> Value
) async throws -> Value {
    let interruption = PlainDatabase.Interruption()
    return try await withTaskCancellationHandler {
        do {
            return try await blocking { try body(interruption) }
        } catch {
            if interruption.isRequested { throw CancellationError() }
            throw error
        }
    } onCancel: {
        interruption.request()
    }
}
