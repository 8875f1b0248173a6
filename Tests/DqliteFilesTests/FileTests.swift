import DqliteFiles
import Foundation
import TestSupport
import TestTraits
import Testing

/// Compares the module with Foundation, and with an array that stands for a file.
@Suite(.exclusive) struct FileTests {
    private func content(of path: String) throws -> [UInt8] { Array(try Data(contentsOf: URL(filePath: path))) }

    private func names(in path: String) throws -> [String] {
        try FileManager.default.contentsOfDirectory(atPath: path).sorted()
    }

    @Test(arguments: 1...20 as ClosedRange<UInt64>) func readsAndWritesMatchAnArray(seed: UInt64) throws {
        try withTemporaryDirectory { folder in
            var random = SeededRandom(seed: seed)
            let file = try OpenFile(folder + "/file", .new)
            var model: [UInt8] = []
            for _ in 0..<20 {
                // One system call takes at most 1024 buffers.
                let sizes = (0..<[0, 1, 3, 2500][random.below(4)]).map { _ in random.below(4) }
                let bytes = (0..<sizes.reduce(0, +)).map { _ in UInt8(random.below(256)) }
                let offset = random.below(model.count + 10)
                try bytes.withUnsafeBytes { all in
                    var rest = all[...]
                    let buffers = sizes.map { size in
                        defer { rest = rest.dropFirst(size) }
                        return UnsafeRawBufferPointer(rebasing: rest.prefix(size))
                    }
                    try file.write(buffers: buffers, at: offset)
                }
                if !bytes.isEmpty {
                    model += repeatElement(0, count: max(0, offset + bytes.count - model.count))
                    model.replaceSubrange(offset..<offset + bytes.count, with: bytes)
                }
                let start = random.below(model.count + 10)
                let range = start..<start + random.below(5000)
                #expect(try file.bytes(range) == Array(model[range.clamped(to: model.indices)]))
            }
            #expect(try self.content(of: file.path) == model)
        }
    }

    /// A pipe holds fewer bytes than this, so each read is short.
    @Test func readsAPipeToItsEnd() throws {
        var ends: [CInt] = [0, 0]
        try #require(pipe(&ends) == 0)
        let bytes = (0..<300_000).map { UInt8(truncatingIfNeeded: $0 / 7) }
        Thread.detachNewThread { [end = ends[1]] in
            FileHandle(fileDescriptor: end).write(Data(bytes))
            close(end)
        }
        #expect(try OpenFile(descriptor: ends[0], path: "pipe").next(1 << 20) == bytes)
    }

    /// The pipe takes only the first bytes, as a disk does that becomes full.
    @Test func shortAppendDoesNotPassForAWholeOne() throws {
        var ends: [CInt] = [0, 0]
        try #require(pipe(&ends) == 0)
        try #require(fcntl(ends[1], F_SETFL, O_NONBLOCK) == 0)
        let bytes = (0..<2_000_000).map { UInt8(truncatingIfNeeded: $0 / 7) }
        let error = #expect(throws: FileError.self) { try OpenFile(descriptor: ends[1], path: "pipe").append(bytes) }
        #expect(error?.code == EAGAIN)
        let written = try OpenFile(descriptor: ends[0], path: "pipe").next(bytes.count)
        #expect(!written.isEmpty && bytes.starts(with: written))
    }

    @Test func replacementIsPrivateAndLeavesNoOtherFile() throws {
        try withTemporaryDirectory { folder in
            let path = folder + "/file"
            try Data("other".utf8).write(to: URL(filePath: folder + "/other"))
            try FileManager.default.createSymbolicLink(atPath: path + ".new", withDestinationPath: folder + "/other")
            for bytes: [UInt8] in [[1, 2, 3], [4], []] {
                try Files.replace(path, with: bytes)
                #expect(try self.content(of: path) == bytes)
            }
            #expect(try FileManager.default.attributesOfItem(atPath: path)[.posixPermissions] as? Int == 0o600)
            #expect(try self.names(in: folder) == ["file", "other"])
            #expect(try self.content(of: folder + "/other") == Array("other".utf8))
        }
    }

    @Test func failedReplacementLeavesNoOtherFile() throws {
        try withTemporaryDirectory { folder in
            try Files.makeDirectory(folder + "/taken")
            let error = #expect(throws: FileError.self) { try Files.replace(folder + "/taken", with: [1]) }
            #expect(error?.operation == .rename && error?.code == EISDIR)
            #expect(try self.names(in: folder) == ["taken"])
        }
    }

    @Test func replacementWithoutDurableNameNeedsNoListing() throws {
        try withTemporaryDirectory { folder in
            try #require(chmod(folder, 0o300) == 0)
            defer { chmod(folder, 0o700) }
            try Files.replace(folder + "/file", with: [1], syncsName: false)
            #expect(try self.content(of: folder + "/file") == [1])
        }
    }

    @Test func locksExcludeEachOtherInOneProcess() throws {
        try withTemporaryDirectory { folder in
            let (one, other) = (try OpenFile(folder + "/lock", .create), try OpenFile(folder + "/lock"))
            try one.lock()
            #expect(#expect(throws: FileError.self) { try other.lock(shared: true) }?.isLocked == true)
            #expect(!other.lockIfPossible())
            one.unlock()
            for file in [one, other] { try file.lock(shared: true) }
        }
    }

    @Test func removalOfATreeFollowsNoLink() throws {
        try withTemporaryDirectory { folder in
            for name in ["kept", "tree", "tree/inner"] { try Files.makeDirectory(folder + "/" + name) }
            for name in ["kept/file", "tree/inner/file"] { try Files.create(folder + "/" + name, with: [1]) }
            try FileManager.default.createSymbolicLink(atPath: folder + "/tree/link", withDestinationPath: "../kept")
            // Only some file systems accept a name that is not UTF-8.
            _ = mkdir(Array((folder + "/tree/").utf8CString).dropLast() + [CChar(truncatingIfNeeded: 0xff), 0], 0o700)
            for _ in 0..<2 { try Files.removeTree(folder + "/tree") }
            #expect(try FileManager.default.subpathsOfDirectory(atPath: folder).sorted() == ["kept", "kept/file"])
        }
    }

    @Test func namesFollowADirectoryThatWasMoved() throws {
        try withTemporaryDirectory { folder in
            try Files.makeDirectory(folder + "/old")
            let directory = try OpenFile(folder + "/old", .directory)
            try Files.rename(folder + "/old", to: folder + "/new")
            for name in ["a", "b"] { _ = try OpenFile(name, .new, in: directory) }
            try Files.rename("a", in: directory, to: "c", in: directory)
            try Files.remove("b", in: directory)
            #expect(try self.names(in: folder + "/new") == ["c"])
            #expect(try Files.names(in: folder + "/new") == ["c"])
        }
    }

    @Test func childProcessesInheritNoFile() throws {
        try withTemporaryDirectory { folder in
            let file = try OpenFile.temporary(folder + "/file")
            #expect(fcntl(file.descriptor, F_GETFD) == FD_CLOEXEC)
            #expect(try self.names(in: folder).isEmpty)
        }
    }

    @Test(arguments: [("a", "."), ("a/", "."), ("/", "/"), ("/a", "/"), ("a/b//", "a/"), ("/a/\u{301}", "/a/")])
    func parent(of path: String, is parent: String) { #expect(Files.parent(of: path) == parent) }
}
