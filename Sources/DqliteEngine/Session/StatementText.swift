internal import Synchronization

/// The start of the SQL that a session runs or ran last. Any thread may read it.
struct StatementText: ~Copyable, Sendable {
    static let maximumSize = 1024

    enum Form {
        /// For administrators who ask for it.
        case verbatim
        /// For the log.
        case withoutValues
    }

    /// The label is `nil` until SQLite has compiled the statement.
    private let state = Mutex<(bytes: [UInt8], label: AccountLabel?)>(([], nil))

    /// Replaces the text. Only the first call allocates memory.
    func set(_ sql: UnsafeRawBufferPointer) {
        var count = min(sql.count, Self.maximumSize)
        // Do not cut a character, which has at most three continuation bytes.
        while count < sql.count, count > Self.maximumSize - 3, sql[count] & 0xc0 == 0x80 { count -= 1 }
        let start = UnsafeRawBufferPointer(rebasing: sql[..<count])
        self.state.withLock { state in
            state.bytes.removeAll(keepingCapacity: true)
            state.bytes.reserveCapacity(Self.maximumSize)
            state.bytes.append(contentsOf: start)
            state.label = nil
        }
    }

    /// Adds the label of the statement with which the text begins.
    func set(_ label: AccountLabel) { self.state.withLock { $0.label = label } }

    /// Returns the text, without the white space before it.
    func text(_ form: Form) -> String {
        self.state.withLock { state in
            guard form == .withoutValues, !state.bytes.isEmpty else {
                return String(decoding: state.bytes.drop { $0 == 32 || (9...13).contains($0) }, as: UTF8.self)
            }
            return (state.label ?? state.bytes.withUnsafeBytes { AccountLabel(notCompiled: $0) }).text
        }
    }
}
