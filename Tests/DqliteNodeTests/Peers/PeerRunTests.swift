import Foundation
import NIOCore
import TestSupport
import TestTraits
import Testing

@testable import DqliteNode

/// Sends damaged messages to a node on connections of all kinds.
@Suite(.exclusive) struct PeerRunTests {
    /// Real messages with a few changed bytes reach more code than random bytes.
    @Test func changedMessagesRevealNoDefect() throws {
        var random = SeededRandom(seed: 1)
        let frames = try [44, 45, 46, 47, 49, 50, 51, 52, 53, 55].map { try RecordedFrames.frame("9.\($0)") }
        for round in 0..<sized(1000, full: 20_000) {
            var input = [UInt8(round % 5), UInt8(truncatingIfNeeded: random.next())]
            for _ in 0...random.below(3) { input += frames[random.below(frames.count)] }
            for _ in 0..<random.below(6) {
                let byte = UInt8(truncatingIfNeeded: random.next())
                input[2 + random.below(input.count - 2)] = byte
            }
            try input.withUnsafeBytes { try PeerRun.run($0) }
        }
    }

    /// Runs the inputs that the fuzzer has found.
    @Test func corpusRevealsNoDefect() throws {
        let folder = URL(filePath: #filePath).appending(path: "../../../Harnesses/Fuzz/Corpus/peers").standardized
        let files = try FileManager.default.contentsOfDirectory(at: folder, includingPropertiesForKeys: nil)
        #expect(!files.isEmpty)
        for file in files { try [UInt8](try Data(contentsOf: file)).withUnsafeBytes { try PeerRun.run($0) } }
    }
}
