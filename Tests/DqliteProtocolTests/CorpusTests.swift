import DqliteFuzzing
import DqliteProtocol
import Foundation
import TestTraits
import Testing

/// Runs the fuzz targets on their corpus, which contains their initial inputs and interesting inputs that the fuzzer
/// found.
///
/// Set RECORD_CORPUS=1 in the environment to add the golden bytes and the recorded frames to the corpus.
@Suite(.exclusive) struct CorpusTests {
    @Test(arguments: FuzzTarget.allCases)
    func corpusRevealsNoDefect(_ target: FuzzTarget) throws {
        let folder = Fixtures.repository.appending(path: "Tests/Harnesses/Fuzz/Corpus/\(target.rawValue)")
        if ProcessInfo.processInfo.environment["RECORD_CORPUS"] == "1" { try self.record(target, in: folder) }
        let files = try FileManager.default.contentsOfDirectory(at: folder, includingPropertiesForKeys: nil)
        #expect(files.count >= target.messages.count)
        for file in files {
            do {
                try [UInt8](try Data(contentsOf: file)).withUnsafeBytes { try target.run($0) }
            } catch {
                Issue.record("\(file.lastPathComponent): \(error)")
            }
        }
    }

    private func record(_ target: FuzzTarget, in folder: URL) throws {
        try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
        func add(_ name: String, _ message: MessageCase, _ revision: UInt8, _ bytes: [UInt8]) throws {
            guard bytes.count <= 1024,
                let input = target.input(message.type, revision: revision, bytes: bytes)
            else { return }
            try Data(input).write(to: folder.appending(path: name))
        }
        for message in MessageCase.all {
            if target == .protobuf {
                let golden = try GoldenTests.bytes(of: message, "protobuf")
                try add("\(message.name).protobuf", message, 0, golden)
            } else if message.dqliteType != nil {
                for revision in message.revisions {
                    let golden = try GoldenTests.bytes(of: message, "dqlite-\(revision)")
                    try add("\(message.name).dqlite-\(revision)", message, revision, golden)
                }
            }
        }
        for number in 2...55 where target != .protobuf {
            let frame = String(format: "9.%02d", number)
            let bytes = try Fixtures.frame(frame)
            for message in MessageCase.all {
                if number >= 44 {
                    guard Self.raftMessages[Int(bytes[0])] == message.name else { continue }
                    try add("frame-\(frame)", message, 0, bytes)
                } else {
                    let request = (message.type as? any RequestMessage.Type)?.kind.code
                    let response = (message.type as? any ResponseMessage.Type)?.kind.code
                    guard request == bytes[4] || response == bytes[4] else { continue }
                    try add("frame-\(frame)-\(message.name)", message, bytes[5], Array(bytes[8...]))
                }
            }
        }
    }

    /// The messages between nodes, by type number.
    private static let raftMessages = [
        1: "AppendEntries", 2: "AppendEntriesResult", 3: "RequestVote", 4: "RequestVoteResult", 6: "TimeoutNow",
    ]
}
