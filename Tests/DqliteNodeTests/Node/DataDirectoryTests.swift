import DqliteFiles
import DqliteProtocol
import DqliteWire
import Foundation
import TestSupport
import TestTraits
import Testing

@testable import DqliteNode

@Suite(.exclusive) struct DataDirectoryTests {
    @Test func keepsIdentity() throws {
        try withTemporaryDirectory { path in
            let directory = try DataDirectory(path: path + "/data")
            #expect(try directory.identity() == nil)
            try directory.setIdentity(nodeID: 7, address: "127.0.0.1:9001")
            #expect(try directory.identity()?.nodeID == 7)
            try directory.setIdentity(nodeID: 7, address: "a-longer-name.example:9002")
            #expect(try directory.identity()?.address == "a-longer-name.example:9002")
        }
    }

    /// The log has no entries for such a file, so only one node would have its data.
    @Test func rejectsFilesOfOthers() throws {
        try withTemporaryDirectory { path in
            let directory = try DataDirectory(path: path + "/data")
            try FileManager.default.createDirectory(
                atPath: directory.databases, withIntermediateDirectories: false)
            try Data("SQLite format 3".utf8).write(to: URL(filePath: directory.databases + "/shop"))
            let error = try #require(throws: DqliteNodeError.self) {
                try directory.setIdentity(nodeID: 7, address: "127.0.0.1:9001")
            }
            #expect(error.message.contains("databases/shop was not created by this node"))
            #expect(try directory.identity() == nil)
        }
    }

    /// A node must be able to start on a full disk.
    @Test func unchangedIdentityNeedsNoWrite() throws {
        try withTemporaryDirectory { path in
            let directory = try DataDirectory(path: path + "/data")
            try directory.setIdentity(nodeID: 7, address: "127.0.0.1:9001")
            // A directory with the name of the temporary file makes every write fail.
            try FileManager.default.createDirectory(
                atPath: path + "/data/identity.new", withIntermediateDirectories: false)
            try directory.setIdentity(nodeID: 7, address: "127.0.0.1:9001")
            #expect(throws: DqliteNodeError.self) {
                try directory.setIdentity(nodeID: 7, address: "127.0.0.1:9002")
            }
        }
    }

    @Test func belongsToOneNode() throws {
        try withTemporaryDirectory { path in
            let directory = try DataDirectory(path: path)
            try directory.check(belongsTo: 7)
            try directory.setIdentity(nodeID: 7, address: "127.0.0.1:9001")
            try directory.check(belongsTo: 7)
            let error = try #require(throws: DqliteNodeError.self) { try directory.check(belongsTo: 8) }
            #expect(error.code == .identity)
            #expect(error.message.contains("node 7"))
        }
    }

    @Test func reportsFailedSyncOfItsName() throws {
        try withTemporaryDirectory { path in
            let error = try #require(throws: DqliteNodeError.self) {
                try DataDirectory(path: path + "/data") { throw FileError(.sync, file: $0, code: EIO) }
            }
            #expect(error.code == .dataDirectory)
        }
    }

    /// The root file system of some containers is read-only, and has no syncs.
    @Test func opensBelowParentThatItCannotChange() throws {
        try withTemporaryDirectory { path in
            try #require(mkdir(path + "/data", 0o700) == 0 && chmod(path, 0o500) == 0)
            defer { chmod(path, 0o700) }
            let directory = try? DataDirectory(path: path + "/data") { throw FileError(.sync, file: $0, code: EINVAL) }
            // Root can change any folder.
            #expect((directory != nil) == (geteuid() != 0))
        }
    }

    /// Otherwise, the node could not start after `sudo dqlite recover`.
    @Test func newFileBelongsToTheUserOfTheNode() throws {
        try withTemporaryDirectory { path in
            let directory = try DataDirectory(path: path)
            // Only root can give a file away.
            let owner: uid_t = chown(path + "/lock", 4711, 4711) == 0 ? 4711 : geteuid()
            try directory.replace(path + "/mark", with: [1])
            let attributes = try FileManager.default.attributesOfItem(atPath: path + "/mark")
            #expect((attributes[.ownerAccountID] as? NSNumber)?.uint32Value == owner)
        }
    }

    @Test func locksDirectory() throws {
        try withTemporaryDirectory { path in
            let first = try DataDirectory(path: path)
            let error = try #require(throws: DqliteNodeError.self) { try DataDirectory(path: path) }
            #expect(error.code == .locked)
            withExtendedLifetime(first) {}
        }
    }

    /// A child process that is starting has copies of all descriptors.
    @Test func copyOfDescriptorDoesNotKeepLock() throws {
        try withTemporaryDirectory { path in
            var directory: DataDirectory? = try DataDirectory(path: path)
            let lock = try FileStatus(of: path + "/lock")
            let descriptor = (CInt(0)..<65536).first { number in
                let copy = fcntl(number, F_DUPFD_CLOEXEC, 0)
                return copy >= 0
                    && (try? FileStatus(of: OpenFile(descriptor: copy, path: "")))?.isSameFile(as: lock) == true
            }
            let copy = fcntl(try #require(descriptor), F_DUPFD_CLOEXEC, 0)
            defer { close(copy) }
            withExtendedLifetime(directory) {}
            directory = nil
            #expect(throws: Never.self) { try DataDirectory(path: path) }
        }
    }

    @Test func releasesLock() throws {
        try withTemporaryDirectory { path in
            for _ in 0..<2 { _ = try DataDirectory(path: path) }
        }
    }

    /// Reading the identity fails if any byte of the file has changed or the end is missing.
    @Test func detectsDamage() throws {
        try withTemporaryDirectory { path in
            let directory = try DataDirectory(path: path)
            try directory.setIdentity(nodeID: 7, address: "127.0.0.1:9001")
            let file = URL(fileURLWithPath: path + "/identity")
            let whole = try Data(contentsOf: file)
            for index in whole.indices {
                var damaged = whole
                damaged[index] ^= 0x40
                try damaged.write(to: file)
                let error = try #require(throws: DqliteNodeError.self) { try directory.identity() }
                #expect(error.code == .dataDirectory)
                try whole.prefix(index).write(to: file)
                #expect(throws: DqliteNodeError.self) { try directory.identity() }
            }
        }
    }

    @Test func errorNamesUnusableDirectory() throws {
        let error = try #require(throws: DqliteNodeError.self) { try DataDirectory(path: "/proc/nothing/here") }
        #expect(error.code == .dataDirectory)
        #expect(error.message.contains("/proc/nothing/here"))
    }

    @Test func checksumMatchesCheckValue() {
    }
}
