import DqliteEngine

/// An order of texts for COLLATE. Add it to ``DqliteNodeConfiguration/collations`` on all nodes.
///
/// Its closure runs on the threads of the databases, possibly on several at once, and cannot be interrupted. It
/// receives U+FFFD for bytes that are not valid UTF-8. See `docs/functions.md`.
public struct DqliteCollation: Sendable {
    let definition: Definition

    /// Creates a collation that orders texts by a key. Texts with equal keys are equal.
    ///
    /// ```swift
    /// DqliteCollation("caseless") { $0.lowercased() }
    /// ```
    /// - Parameters:
    ///   - name: The name in SQL. It cannot be BINARY.
    ///   - version: Raise this number whenever the order changes. A node does not use the collation in a database whose
    ///     schema depends on another version.
    ///   - key: Returns the same key whenever it receives the same text.
    public init<Key: Comparable & SendableMetatype>(
        _ name: String, version: Int = 1, key: @escaping @Sendable (String) -> Key
    ) {
        self.init(name, version: version) { left, right in
            let (left, right) = (key(left), key(right))
            return left < right ? -1 : right < left ? 1 : 0
        }
    }

    /// Creates a collation from a comparison.
    ///
    /// - Parameters:
    ///   - name: The name in SQL. It cannot be BINARY.
    ///   - version: Raise this number whenever the order changes.
    ///   - compare: Returns a negative number if the first text comes first, zero if both are equal, and a positive
    ///     number otherwise. It must be a total order, or indexes lose rows.
    public init(_ name: String, version: Int = 1, compare: @escaping @Sendable (String, String) -> Int) {
        let body = Definition.Body.collation {
            compare(String(decoding: $0, as: UTF8.self), String(decoding: $1, as: UTF8.self))
        }
        self.definition = Definition(name, version: version, body)
    }
}
