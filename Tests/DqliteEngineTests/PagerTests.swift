import CReplicaPager
import Foundation
import TestTraits
import Testing

@testable import DqliteEngine

@Suite(.exclusive) struct PagerTests {
    /// A checkpoint creates the file before it learns that there is no space for the first page.
    @Test func emptyFileOpensOnFullDisk() throws {
        let path = FileManager.default.temporaryDirectory.appendingPathComponent("dqlite-\(UUID().uuidString)").path
        try Data().write(to: URL(filePath: path))
        defer { unlink(path) }
        let calls = rp_file_calls(
            context: nil,
            pwrite: { _, _, _, _, _ in
                errno = ENOSPC
                return -1
            }, ftruncate: { ftruncate($1, $2) }, fdatasync: { _, _ in 0 }, fsync: { _, _ in 0 })
        let pager = try Pager(path: path, maximumTransactionPages: 16, fileCalls: calls)
        #expect(pager.statistics.pages == 1 && pager.digest.isBlank)
        #expect(pager.close())
    }
}
