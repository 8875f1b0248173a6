/// A Raft term. Each term has at most one leader.
@usableFromInline
package struct Term: RawRepresentable, Hashable, Comparable, Sendable, CustomStringConvertible {
    @usableFromInline package var rawValue: UInt64

    @inlinable package init(rawValue: UInt64) { self.rawValue = rawValue }
    @inlinable package init(_ value: UInt64) { self.rawValue = value }

    /// The term before the first election.
    @inlinable package static var zero: Self { Self(0) }

    @inlinable package static func < (one: Self, other: Self) -> Bool { one.rawValue < other.rawValue }

    @usableFromInline package var description: String { "\(self.rawValue)" }
}
