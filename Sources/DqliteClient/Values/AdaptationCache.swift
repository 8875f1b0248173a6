import DqliteSQL
import Synchronization

/// SQL with adapted comparisons, and the origin of each of its values.
struct Adaptation {
    var sql = ""
    /// For each parameter, the index of a value of the original query, and the form that it takes.
    var values: [(index: Int, form: SQLParameter.Form)] = []
}

/// Remembers how queries were adapted, because parsing their SQL takes much longer than a read by key.
final class AdaptationCache: Sendable {
    struct Parameter: Hashable {
        var index: Int
        var type: SQLParameter
        /// `false` for a decimal that SQLite would round.
        var fitsIntoNumber = true
    }

    /// Everything on which an adaptation depends. It contains no value of a parameter.
    struct Key: Hashable {
        var sql: String
        var valueCount: Int
        var parameters: [Parameter]

        /// Strings are equal if they are spellings of the same Unicode text, but SQLite tells those apart.
        static func == (left: Key, right: Key) -> Bool {
            left.valueCount == right.valueCount && left.parameters == right.parameters
                && SQLText.withBytes(of: left.sql) { sql in SQLText.withBytes(of: right.sql, sql.elementsEqual) }
        }

        func hash(into hasher: inout Hasher) {
            SQLText.withBytes(of: self.sql) { hasher.combine(bytes: $0) }
            for parameter in self.parameters { hasher.combine(parameter.index) }
        }
    }

    /// The cache of all clients in the process.
    static let shared = AdaptationCache()
    /// The size of all entries in bytes. If it would be exceeded, the cache starts over.
    static let maximumSize = 4 << 20

    private let state = Mutex((entries: [Key: Adaptation?](), size: 0))

    /// The estimated size of all entries in bytes.
    var size: Int { self.state.withLock { $0.size } }

    /// Returns what `make` has returned for the same key, or calls it. `nil` stands for SQL that stays as it is.
    func adaptation(
        for key: Key, otherwise make: (Key) throws(DqliteError) -> Adaptation?
    ) throws(DqliteError) -> Adaptation? {
        if let known = self.state.withLock({ $0.entries[key] }) { return known }
        let adaptation = try make(key)
        let texts = key.sql.utf8.count + (adaptation?.sql.utf8.count ?? 0)
        let size = 256 + texts + 16 * (key.parameters.count + (adaptation?.values.count ?? 0))
        // A few large statements must not displace all others.
        guard size <= Self.maximumSize / 32 else { return adaptation }
        self.state.withLock { state in
            if state.size + size > Self.maximumSize { state = ([:], 0) }
            if state.entries.updateValue(adaptation, forKey: key) == nil { state.size += size }
        }
        return adaptation
    }
}
