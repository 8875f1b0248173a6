/// The ID of a node in Raft. Zero is not a valid ID.
@usableFromInline
package struct NodeID: RawRepresentable, Hashable, Comparable, Sendable, CustomStringConvertible {
    @usableFromInline package var rawValue: UInt64

    @inlinable package init(rawValue: UInt64) { self.rawValue = rawValue }
    @inlinable package init(_ value: UInt64) { self.rawValue = value }

    @inlinable package static func < (one: Self, other: Self) -> Bool { one.rawValue < other.rawValue }

    @usableFromInline package var description: String { "\(self.rawValue)" }
}
