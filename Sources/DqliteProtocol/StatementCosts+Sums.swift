/// A figure by which accounts are ranked.
package enum CostMeasure: String, CaseIterable, Sendable {
    case time, calls, longest, scanned, pages, errors
}

extension StatementCosts {
    /// The costs of one call that has taken this long.
    @inlinable
    package init(nanoseconds: Int64) {
        self.init()
        self.calls = 1
        self.timeNanoseconds = UInt64(clamping: nanoseconds)
        self.longestNanoseconds = self.timeNanoseconds
    }

    package subscript(measure: CostMeasure) -> UInt64 {
        switch measure {
        case .time: self.timeNanoseconds
        case .calls: self.calls
        case .longest: self.longestNanoseconds
        case .scanned: self.scannedRows
        case .pages: self.writtenPages
        case .errors: self.errors
        }
    }

    @inlinable
    package mutating func add(_ other: StatementCosts) {
        self.calls &+= other.calls
        self.timeNanoseconds &+= other.timeNanoseconds
        self.longestNanoseconds = max(self.longestNanoseconds, other.longestNanoseconds)
        self.scannedRows &+= other.scannedRows
        self.writtenPages &+= other.writtenPages
        self.errors &+= other.errors
    }

    /// Returns what the sums have gained. The difference does not show its longest call, so that is an upper bound.
    package func since(_ earlier: StatementCosts) -> StatementCosts {
        var gain = self
        gain.calls &-= earlier.calls
        gain.timeNanoseconds &-= earlier.timeNanoseconds
        gain.longestNanoseconds = min(self.longestNanoseconds, gain.timeNanoseconds)
        gain.scannedRows &-= earlier.scannedRows
        gain.writtenPages &-= earlier.writtenPages
        gain.errors &-= earlier.errors
        return gain
    }
}
