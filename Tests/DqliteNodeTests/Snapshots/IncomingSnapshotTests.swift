import DqliteRaft
import Foundation
import TestTraits
import Testing

@testable import DqliteEngine
@testable import DqliteNode

/// The receiver of a snapshot rejects invalid messages and writes nothing outside its directory.
@Suite(.exclusive) struct IncomingSnapshotTests {
    private let metadata = SnapshotContent.metadata(at: LogIndex(9), term: Term(2))

    private func withSnapshot(_ body: (IncomingSnapshot, DataDirectory) throws -> Void) throws {
        let follower = try SnapshotFollower()
        #expect(try follower.open() == nil)
        let directory = try #require(follower.directory)
        try body(try IncomingSnapshot(in: directory, metadata: self.metadata, maximumDatabases: 2), directory)
        #expect(!FileManager.default.fileExists(atPath: directory.incoming))
        #expect(!FileManager.default.fileExists(atPath: directory.installing))
    }

    private func code(_ body: () throws -> Void) -> SnapshotError.Code? {
        #expect(throws: SnapshotError.self, performing: body)?.code
    }

    @Test func snapshotHoldsItsSpaceUntilItIsWrittenOrDiscarded() throws {
        let follower = try SnapshotFollower()
        #expect(try follower.open() == nil)
        let directory = try #require(follower.directory)
        let node = SpaceLedger.Node(freeSpace: { 3 << 20 }, now: { .now })
        let space = SpaceLedger(directory: directory.databases, memoryPages: 16, node: node)
        func receive(_ size: UInt64) throws -> IncomingSnapshot {
            try IncomingSnapshot(in: directory, metadata: self.metadata, maximumDatabases: 2, size: size, space: space)
        }
        #expect(self.code { _ = try receive(3 << 20) } == .disk)
        let snapshot = try receive(10_000)
        try snapshot.beginFile("a", size: 4000)
        try [UInt8](repeating: 0, count: 4000).withUnsafeBytes { try snapshot.write($0, at: 0) }
        try snapshot.endFile(intent: .zero)
        #expect(space.promised == 6000)
        // A file has grown since the offer.
        #expect(self.code { try snapshot.beginFile("b", size: 3 << 20) } == .disk)
        snapshot.discard()
        #expect(space.promised == 0)
    }

    @Test(
        "a name that is not a plain file name is rejected",
        arguments: ["", ".", "..", "../identity", "a/b", "/etc/passwd", "a-wal", "a-shm", ":memory:", "a\0b"])
    func names(name: String) throws {
        try self.withSnapshot { snapshot, _ in
            #expect(self.code { try snapshot.beginFile(name, size: 1) } == .malformed)
        }
    }

    @Test("a chunk that leaves a gap or extends past the end of the file is rejected")
    func offsets() throws {
        for (offset, count) in [(1, 1), (0, 11), (UInt64.max, 1), (UInt64(Int.max), 8)] as [(UInt64, Int)] {
            try self.withSnapshot { snapshot, _ in
                try snapshot.beginFile("a", size: 10)
                #expect(self.code { try snapshot.write([UInt8](repeating: 1, count: count), at: offset) } == .malformed)
            }
        }
        try self.withSnapshot { snapshot, _ in
            #expect(self.code { try snapshot.beginFile("a", size: .max) } == .malformed)
        }
    }

    @Test("messages in the wrong order, duplicate databases, and too many databases are rejected")
    func order() throws {
        try self.withSnapshot { snapshot, _ in
            #expect(self.code { try snapshot.write([1], at: 0) } == .malformed)
            #expect(self.code { try snapshot.endFile(intent: .zero) } == .malformed)
            try snapshot.beginFile("a", size: 10)
            #expect(self.code { try snapshot.beginFile("b", size: 10) } == .malformed)
            #expect(self.code { _ = try snapshot.finish(newestIntent: LogIndex(9)) } == .malformed)
            try snapshot.endFile(intent: LogIndex(10))
            #expect(self.code { try snapshot.beginFile("a", size: 10) } == .malformed)
            // The newest intent must not be older than the intent of any file.
            #expect(self.code { _ = try snapshot.finish(newestIntent: LogIndex(9)) } == .malformed)
        }
        try self.withSnapshot { snapshot, _ in
            for name in ["a", "b"] {
                try snapshot.beginFile(name, size: 0)
                try snapshot.endFile(intent: .zero)
            }
            #expect(self.code { try snapshot.beginFile("c", size: 0) } == .limit)
        }
    }

    @Test("a node receives one snapshot at a time")
    func oneAtATime() throws {
        let follower = try SnapshotFollower()
        #expect(try follower.open() == nil)
        let directory = try #require(follower.directory)
        func begin() throws -> IncomingSnapshot {
            try IncomingSnapshot(in: directory, metadata: self.metadata, maximumDatabases: 2)
        }
        let first = try begin()
        #expect(self.code { _ = try begin() } == .rejected)
        first.discard()
        #expect(self.code { try first.beginFile("a", size: 1) } == .cancelled)
        let second = try begin()
        _ = try second.finish(newestIntent: LogIndex(9))
        #expect(self.code { _ = try begin() } == .rejected)
        #expect(!FileManager.default.fileExists(atPath: directory.incoming))
        #expect(try SnapshotInstallation.find(in: directory)?.metadata == self.metadata)
    }

    @Test("an incomplete snapshot is removed at the next start")
    func leftovers() throws {
        let follower = try SnapshotFollower()
        #expect(try follower.open() == nil)
        let path = try #require(follower.directory).incoming
        try FileManager.default.createDirectory(atPath: path + "/databases", withIntermediateDirectories: true)
        try Data([1]).write(to: URL(filePath: path + "/databases/a"))
        follower.stop()
        #expect(try follower.open() == nil)
        #expect(!FileManager.default.fileExists(atPath: path))
    }
}
