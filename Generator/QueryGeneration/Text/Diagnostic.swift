/// A message about a file, in the format of compiler messages, so that editors show it at the right line.
package struct Diagnostic: Hashable, Sendable, CustomStringConvertible {
    package enum Severity: String, Hashable, Sendable { case error, warning }

    package var severity: Severity
    package var path: String
    package var line: Int
    package var column: Int
    package var message: String
    /// Whether this error is a finding: SQLite runs the SQL, but its results or the data that it stores can be wrong.
    var isFinding = false

    /// Whether this error leaves the generator without a schema or a function.
    var isMistake: Bool { self.severity == .error && !self.isFinding }

    package var description: String {
        "\(self.path):\(self.line):\(self.column): \(self.severity.rawValue): \(self.message)"
    }
}

/// Collects the messages of a run.
///
/// A mistake and a finding both stop the build, but a line can accept a finding, and the analysis continues after it. A
/// warning is only for speed, for the size of a call, and for a setting or a file that has no effect.
struct Diagnostics {
    private(set) var list: [Diagnostic] = []
    /// The lines `accept:` of `queries.conf`.
    var acceptedLines: [SourceFile.Word] = []
    /// The text after `accept:` for each finding that such a line can accept.
    private(set) var keys: [String] = []

    var hasErrors: Bool { self.list.contains { $0.severity == .error } }
    var hasMistakes: Bool { self.list.contains(where: \.isMistake) }

    mutating func error(_ file: SourceFile, _ offset: Int, _ message: String) {
        let offset = min(offset, file.bytes.count)
        let start = file.bytes[..<offset].lastIndex(of: UInt8(ascii: "\n")) ?? 0
        let end = file.bytes[offset...].firstIndex(of: UInt8(ascii: "\n")) ?? file.bytes.count
        let hint = file.invisibleCharacter(in: start..<end).map { "; this line has the invisible character \($0.name)" }
        self.add(.error, file, offset, message + (hint ?? ""))
    }

    mutating func warning(_ file: SourceFile, _ offset: Int, _ message: String) {
        self.add(.warning, file, offset, message)
    }

    /// Reports a finding whose message names the setting that settles it.
    mutating func finding(_ file: SourceFile, _ offset: Int, _ message: String) {
        self.add(.error, file, offset, message)
        self.list[self.list.count - 1].isFinding = true
    }

    /// Reports a finding about a migration or a column, unless `queries.conf` has the line `accept: KEY`.
    mutating func finding(_ file: SourceFile, _ offset: Int, _ message: String, key: String) {
        self.keys.append(key)
        guard !self.acceptedLines.contains(where: { ReleaseCheck.accepts($0, key) }) else { return }
        self.finding(file, offset, message + "; to keep it as it is, add \"accept: \(key)\" to queries.conf")
    }

    /// Reports a finding about a statement, unless the statement accepts its kind.
    mutating func finding(_ kind: StatementFinding, in query: Query, _ offset: Int, _ message: String) {
        guard !query.accepted.contains(kind) else { return }
        self.finding(query.sql.file, offset, message + "; if this is intended, add \"-- accept: \(kind.rawValue)\"")
    }

    /// Moves the messages from an index on to a line, because they are about SQL that this line has generated.
    mutating func move(from index: Int, to file: SourceFile, _ offset: Int, prefix: String) {
        let moved = self.list[index...]
        self.list.removeSubrange(index...)
        for var diagnostic in moved {
            (diagnostic.line, diagnostic.column) = file.position(of: offset)
            diagnostic.path = file.path
            diagnostic.message = prefix + diagnostic.message
            if !self.list.contains(diagnostic) { self.list.append(diagnostic) }
        }
    }

    private mutating func add(_ severity: Diagnostic.Severity, _ file: SourceFile, _ offset: Int, _ message: String) {
        let (line, column) = file.position(of: offset)
        self.list.append(
            Diagnostic(severity: severity, path: file.path, line: line, column: column, message: message.printable))
    }
}

/// A mistake at an offset in a file. Throwing it ends the analysis of the current statement or setting, so that a
/// mistake causes only one message.
struct Mistake: Error {
    var offset: Int
    var message: String

    init(_ offset: Int, _ message: String) {
        self.offset = offset
        self.message = message
    }
}
