internal import CReplicaPager

/// Computes the digest of a database from pages that arrive in any order. Its memory grows only with those pages, so
/// the size of the database need not be trusted.
package struct PageTally: Sendable {
    private let pageCount: UInt32
    private var sum: UInt64 = 0
    /// A bit for each added page, in groups of 64 pages.
    private var added: [UInt32: UInt64] = [:]

    package init(pageCount: UInt32) { self.pageCount = pageCount }

    /// The digest of the database, in which the missing pages contain zeros.
    package var digest: UInt64 { rp_digest_of_sum(self.sum, self.pageCount) }

    /// Adds a page. Returns `false` instead if it is outside of the database, or if a page with its number was added.
    package mutating func add(_ page: UnsafeRawBufferPointer, number: UInt32) -> Bool {
        let (group, bit): (UInt32, UInt64) = (number / 64, 1 << UInt64(number % 64))
        guard number > 0, number <= self.pageCount, self.added[group, default: 0] & bit == 0 else { return false }
        self.added[group, default: 0] |= bit
        self.sum &+= Self.term(of: page, number: number)
        return true
    }

    /// Returns what a page adds to the digest of its database.
    package static func term(of page: UnsafeRawBufferPointer, number: UInt32) -> UInt64 {
        rp_digest_term(number, PageChecksums.checksum(of: page, number: number))
    }

    /// Returns the digest of a database from the terms of all its pages.
    package static func digest(ofTerms terms: ArraySlice<UInt64>) -> UInt64 {
        rp_digest_of_sum(terms.reduce(0, &+), UInt32(terms.count))
    }
}
