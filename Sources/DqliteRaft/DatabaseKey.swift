/// The name of a database, as a key for collections. It compares bytes, as file names and log entries do. `String`
/// would treat the composed and the decomposed spelling of "é" as the same database.
package struct DatabaseKey: Hashable, Comparable, Sendable, CustomStringConvertible, ExpressibleByStringLiteral {
    package let name: String

    package init(_ name: String) { self.name = name }
    package init(stringLiteral name: String) { self.name = name }

    package var description: String { self.name }

    package static func == (left: Self, right: Self) -> Bool { left.compare(right) { $0.elementsEqual($1) } }
    package static func < (left: Self, right: Self) -> Bool { left.compare(right) { $0.lexicographicallyPrecedes($1) } }

    /// Buffers are much faster than the views of strings.
    private func compare(_ other: Self, by body: (UnsafeBufferPointer<UInt8>, UnsafeBufferPointer<UInt8>) -> Bool)
        -> Bool
    {
        var (left, right): (String, String) = (self.name, other.name)
        return left.withUTF8 { first in right.withUTF8 { body(first, $0) } }
    }

    package func hash(into hasher: inout Hasher) {
        var name = self.name
        name.withUTF8 { hasher.combine(bytes: UnsafeRawBufferPointer($0)) }
    }
}
