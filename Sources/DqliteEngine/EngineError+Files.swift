internal import DqliteProtocol

extension EngineError {
    /// Runs file operations, and converts their error.
    static func onDisk<Value>(
        _ code: UInt64 = FailureCode.cannotOpen, _ body: () throws -> Value
    ) throws(EngineError) -> Value {
        do { return try body() } catch { throw error as? EngineError ?? EngineError(code: code, message: "\(error)") }
    }
}
