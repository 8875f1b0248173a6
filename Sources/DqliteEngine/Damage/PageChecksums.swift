internal import CReplicaPager
package import DqliteRaft

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#else
    internal import Darwin
#endif

/// The checksums of all pages of a database, for tools that examine the files of a stopped node.
package struct PageChecksums: Sendable {
    /// The log index of the state that the checksums describe.
    package var index = LogIndex.zero
    /// The checksums, starting with that of page 1.
    package var values: [UInt32]

    package init(values: [UInt32]) { self.values = values }

    /// Reads the file in which an engine caches the checksums. Returns `nil` if it is missing or invalid.
    package init?(contentsOf path: String) {
        var (index, count) = (UInt64(0), UInt32(0))
        guard let values = rp_checksum_file_read(path, &index, &count) else { return nil }
        defer { free(values) }
        self.index = LogIndex(index)
        self.values = Array(UnsafeBufferPointer(start: values, count: Int(count)))
    }

    /// The digest of the database, which checkpoint records contain.
    package var digest: UInt64 { rp_digest(self.values, UInt32(self.values.count)) }

    /// Returns the checksum of the page with a number. The first page is 1.
    package static func checksum(of page: UnsafeRawBufferPointer, number: UInt32) -> UInt32 {
        precondition(page.count == Int(RP_PAGE_SIZE), "a page has 4096 bytes")
        return rp_page_checksum(page.baseAddress, number)
    }
}
