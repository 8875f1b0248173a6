/// The index of an entry in the log. The first entry has index 1.
@usableFromInline
package struct LogIndex: RawRepresentable, Hashable, Comparable, Strideable, Sendable, CustomStringConvertible {
    @usableFromInline package var rawValue: UInt64

    @inlinable package init(rawValue: UInt64) { self.rawValue = rawValue }
    @inlinable package init(_ value: UInt64) { self.rawValue = value }

    /// The index before the first entry.
    @inlinable package static var zero: Self { Self(0) }

    /// The next index.
    @inlinable package var next: Self { Self(self.rawValue + 1) }
    /// The previous index. Do not use this on zero.
    @inlinable package var previous: Self { Self(self.rawValue - 1) }

    @inlinable package static func < (one: Self, other: Self) -> Bool { one.rawValue < other.rawValue }
    @inlinable package func distance(to other: Self) -> Int { Int(Int64(bitPattern: other.rawValue &- self.rawValue)) }
    @inlinable package func advanced(by count: Int) -> Self { Self(self.rawValue &+ UInt64(bitPattern: Int64(count))) }

    @usableFromInline package var description: String { "\(self.rawValue)" }
}
