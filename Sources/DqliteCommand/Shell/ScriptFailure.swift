import DqliteClient

/// An error of `dqlite sql`, with its place in the input.
struct ScriptFailure: Error, CustomStringConvertible {
    var message: String
    var location: String?
    /// The file of `.read` or `.import` that contains the location.
    var file: String?
    /// Whether the state of the session is unknown, whatever the cause is.
    var endsSession = false
    /// Whether the failed command certainly has changed nothing.
    var isUndone = false
    /// Further facts for the user, such as the state of the transaction.
    var notes: [String] = []
    /// The error of the client, or `nil` if the command itself has found the problem.
    var cause: DqliteError?

    init(_ message: String, at location: String? = nil) {
        self.message = message
        self.location = location
    }

    init(_ error: DqliteError, at location: String?) {
        self.init(DatabaseFailure(error: error).description, at: location)
        self.cause = error
    }

    /// Returns the location of some lines.
    static func lines(_ first: Int, _ last: Int) -> String {
        first == last ? "line \(first)" : "lines \(first) to \(last)"
    }

    /// Messages and statements can contain stored text, so the description escapes control characters.
    var description: String {
        let place = [self.file, self.location].compactMap { $0 }.joined(separator: ", ")
        return ([self.message] + (place.isEmpty ? [] : [place]) + self.notes).map(Terminal.safe)
            .joined(separator: "\n  ")
    }
}
