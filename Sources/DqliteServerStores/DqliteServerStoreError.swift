import NIOPosix

/// The reason why a store cannot be read or updated.
public struct DqliteServerStoreError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The path of the store's file.
    public let path: String
    /// A description of the problem.
    public let message: String

    public var description: String { "\(self.path): \(self.message)" }
}

/// Runs a closure that waits for the disk. It runs even if the task is canceled, so that a client that stops still
/// saves what it has learned.
func blocking<Value: Sendable>(_ body: @escaping @Sendable () throws -> Value) async throws -> Value {
    try await withCheckedThrowingContinuation { continuation in
        NIOThreadPool.singleton.submit { _ in continuation.resume(with: Result(catching: body)) }
    }
}
