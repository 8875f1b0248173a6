internal import DqliteFiles
internal import DqliteProtocol

extension EngineError: StorageError {
    /// Runs file operations, and converts their error.
    static func onDisk<Value>(
        _ code: UInt64 = FailureCode.cannotOpen, _ body: () throws -> Value
    ) throws(EngineError) -> Value {
        do { return try body() } catch {
            var converted = error as? EngineError ?? EngineError(code: code, message: "\(error)")
            converted.lacksSpace = error.isLackOfSpace
            throw converted
        }
    }
}
