internal import CSQLite
internal import DqliteProtocol

/// The SQLite versions that the engine can use.
enum SQLiteVersion {
    /// The oldest version that the project is tested with. The engine accepts all later versions that pass its
    /// ``SelfTest``.
    static let minimum: Int32 = 3_040_000

    static func check() throws(EngineError) {
        try self.check(running: sqlite3_libversion_number(), isThreadSafe: sqlite3_threadsafe() != 0)
    }

    /// The version of the header does not matter, because the engine calls no function that is newer than ``minimum``.
    static func check(running: Int32, isThreadSafe: Bool) throws(EngineError) {
        if running < self.minimum {
            throw self.rejection("SQLite \(self.text(running)) is too old; use \(self.text(self.minimum)) or newer")
        }
        if !isThreadSafe { throw self.rejection("SQLite \(self.text(running)) was built without thread support") }
    }

    private static func text(_ version: Int32) -> String {
        "\(version / 1_000_000).\(version / 1000 % 1000).\(version % 1000)"
    }

    private static func rejection(_ message: String) -> EngineError {
        EngineError(code: FailureCode.misuse, message: message)
    }
}
