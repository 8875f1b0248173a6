import CReplicaPagerPrograms
import Foundation
import TestTraits
import Testing

/// Runs the pager's test programs briefly. If a check fails, the program prints a message and aborts the process.
/// `scripts/test-pager` runs the programs for longer, under sanitizers, and with planted defects.
@Suite(.exclusive, .realTime("threads that race"), .serialized) struct CReplicaPagerTests {
    /// Calls `body` with the path of a temporary directory for the program's databases.
    private func withDirectory(_ body: (String) -> CInt) throws {
        let directory = FileManager.default.temporaryDirectory.appending(path: "pager-\(UUID().uuidString)")
        try FileManager.default.createDirectory(at: directory, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(at: directory) }
        #expect(body(directory.path(percentEncoded: false)) == 0)
    }

    @Test func behavesAsDocumented() throws {
        try self.withDirectory { pager_behavior($0) }
    }

    @Test func emptyReadsNeverBecomeZeros() throws {
        try self.withDirectory { pager_reads($0) }
    }

    @Test func rejectsStatementsThatBreakReplication() throws {
        try self.withDirectory { pager_restrictions($0) }
    }

    @Test func redoRepairsInterruptedCheckpoints() throws {
        try self.withDirectory { pager_crashes($0, 1, 25, 0) }
    }

    @Test func detectsMissingRedo() throws {
        try self.withDirectory { pager_crashes($0, 1, 10, 1) }
    }

    @Test func findsDamagedFiles() throws {
        try self.withDirectory { pager_damage($0, 1, 120) }
    }

    @Test func steadyLoadKeepsFramesLevel() throws {
        try self.withDirectory { pager_steady($0, 1, 60) }
    }

    @Test func appliesEntriesToFilesOfAnySize() throws {
        try self.withDirectory { pager_sizes($0, 1, 15) }
    }

    @Test(arguments: [CInt(0), 1])
    func keepsAcknowledgedWritesAcrossTerms(style: CInt) throws {
        try self.withDirectory { pager_torture($0, 1, style == 0 ? 20 : 5, style) }
    }
}
