/// A message about a file, in the format of compiler messages, so that editors show it at the right line.
package struct Diagnostic: Hashable, Sendable, CustomStringConvertible {
    package enum Severity: String, Hashable, Sendable { case error, warning }

    package var severity: Severity
    package var path: String
    package var line: Int
    package var column: Int
    package var message: String

    package var description: String {
        "\(self.path):\(self.line):\(self.column): \(self.severity.rawValue): \(self.message)"
    }
}

/// Collects the messages of a run.
struct Diagnostics {
    private(set) var list: [Diagnostic] = []
    var hasErrors: Bool { self.list.contains { $0.severity == .error } }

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
