import NIOCore

extension EventLoopFuture where Value: Sendable {
    /// Like `get()`, but throws as soon as the task is canceled. The work of the future must end by itself.
    func getUnlessCanceled() async throws -> Value {
        let (values, continuation) = AsyncThrowingStream.makeStream(of: Value.self)
        self.whenComplete { continuation.yield(with: $0) }
        for try await value in values { return value }
        throw CancellationError()
    }
}
