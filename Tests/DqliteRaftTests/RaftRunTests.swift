import DqliteFuzzing
import Foundation
import TestSupport
import TestTraits
import Testing

/// Runs the fuzz target for Raft on random inputs, and on those that the fuzzer has found.
@Suite(.exclusive) struct RaftRunTests {
    @Test func randomInputsRevealNoDefect() throws {
        var random = SeededRandom(seed: 1)
        for _ in 0..<sized(300, full: 3000) {
            let input = (0..<300).map { _ in UInt8(truncatingIfNeeded: random.next()) }
            try input.withUnsafeBytes { try RaftRun.run($0) }
        }
    }

    @Test func corpusRevealsNoDefect() throws {
        let folder = URL(filePath: #filePath).appending(path: "../../Harnesses/Fuzz/Corpus/raft").standardized
        let files = try FileManager.default.contentsOfDirectory(at: folder, includingPropertiesForKeys: nil)
        #expect(!files.isEmpty)
        for file in files { try [UInt8](try Data(contentsOf: file)).withUnsafeBytes { try RaftRun.run($0) } }
    }
}
