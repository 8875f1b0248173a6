import DqliteClient

/// An error of `dqlite sql`, with its place in the input.
struct ScriptFailure: Error, CustomStringConvertible {
    var message: String
    var location: String?
    /// Further facts for the user, such as the state of the transaction.
    var notes: [String] = []
    /// The error of the client, or `nil` if the command itself has found the problem.
    var cause: DqliteError?

    init(_ message: String, at location: String? = nil) { (self.message, self.location) = (message, location) }

    init(_ error: DqliteError, at location: String?) {
        self.init(DatabaseFailure(error: error).description, at: location)
        self.cause = error
    }

    /// Messages and statements can contain stored text, so the description escapes control characters.
    var description: String {
        ([self.message, self.location].compactMap { $0 } + self.notes).map(Terminal.safe).joined(separator: "\n  ")
    }
}
