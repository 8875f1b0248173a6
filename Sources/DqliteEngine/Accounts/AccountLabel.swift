internal import DqliteSQL

/// Names the account of a statement or of a database. It contains no value of a user.
struct AccountLabel: Sendable {
    /// The maximum size of the text, in bytes.
    static let maximumSize = 1024
    /// The label of the engine's own statements, which have no account.
    static let none = AccountLabel("")

    /// A hash of the whole text, so statements stay apart even if they differ only where the text is shortened.
    let key: UInt64
    let text: String

    init(_ text: String) {
        self.key = Self.hash(text.utf8)
        self.text = text
    }

    /// Creates the label of a statement that SQLite has just compiled.
    init(statement sql: UnsafeRawBufferPointer, _ names: UsedNames) {
        var hashes: Set<UInt64>?
        let bytes = NormalizedSQL.bytes(of: sql) { name in
            if hashes == nil { hashes = Set(names.hashes) }
            return hashes?.contains(UsedNames.hash(name)) == true
        }
        self.key = Self.hash(bytes)
        let text = String(decoding: bytes, as: UTF8.self)
        guard text.utf8.count > Self.maximumSize else {
            self.text = text
            return
        }
        // Keep the end, where the conditions are. Each half can end with a replacement for a part of a character.
        let half = Self.maximumSize / 2 - 12
        self.text =
            String(decoding: text.utf8.prefix(half), as: UTF8.self) + " … "
            + String(decoding: text.utf8.suffix(half), as: UTF8.self)
    }

    /// Creates the label of a statement that SQLite has not compiled. A stray quote can turn a value into any tokens.
    init(notCompiled sql: UnsafeRawBufferPointer) {
        self.init((NormalizedSQL.verb(of: sql).map { $0 + " " } ?? "") + "… -- not compiled")
    }

    /// FNV-1a, which is the same in all processes. A client that constructs a collision only merges two accounts.
    static func hash(_ bytes: some Sequence<UInt8>) -> UInt64 {
        bytes.reduce(0xcbf2_9ce4_8422_2325) { ($0 ^ UInt64($1)) &* 0x100_0000_01b3 }
    }
}
