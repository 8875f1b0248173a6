import DqliteProtocol
import DqliteRaft
import Foundation
import Synchronization
import TestTraits
import Testing

@testable import DqliteEngine

/// An engine verifies what it reads from its files (rule 44).
@Suite("Damaged files", .exclusive) struct EngineDamageTests {
    private static let fill = """
        CREATE TABLE t (id INTEGER PRIMARY KEY, v);
        WITH RECURSIVE c (x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c LIMIT 2000)
        INSERT INTO t (v) SELECT printf('%d owes 100 %.80c', x, '.') FROM c
        """

    private static func withChecksums(_ configuration: inout EngineConfiguration) {
        configuration.checksumDirectory = configuration.directory + "/checksums-journal"
    }

    /// Returns a closed engine with the databases "test" and "other".
    private static func filled() throws -> TestEngine {
        let engine = try TestEngine(Self.withChecksums)
        for name in ["test", "other"] { try engine.session(name).exec(Self.fill) }
        engine.engine.close()
        return engine
    }

    /// Changes a value in the file of "test" in place.
    private static func changeValue(of engine: TestEngine) throws {
        let url = URL(filePath: engine.directory + "/test")
        let range = try #require(try Data(contentsOf: url).range(of: Data("1500 owes 100".utf8)))
        let file = try FileHandle(forWritingTo: url)
        try file.seek(toOffset: UInt64(range.lowerBound))
        try file.write(contentsOf: Data("1500 owes 900".utf8))
        try file.close()
    }

    private static func scan(_ engine: Engine) {
        var scan = Engine.Scan()
        while !scan.isComplete { scan = engine.advanced(scan, pages: 7) }
    }

    enum Reader: CaseIterable { case query, write, dump, snapshot, scan }

    @Test(arguments: Reader.allCases, [false, true])
    func changedByteIsNeverUsed(by reader: Reader, hasOtherCopies: Bool) throws {
        let first = try Self.filled()
        try Self.changeValue(of: first)
        let engine = try TestEngine(after: first, hasOtherCopies: hasOtherCopies, Self.withChecksums)
        let (session, entries) = (try engine.session(), engine.log.now.entries.count)
        #expect(engine.engine.damage.isEmpty)
        if reader == .scan { Self.scan(engine.engine) }
        let error = failure {
            switch reader {
            case .query: _ = try session.query("SELECT v FROM t WHERE id = 1500")
            case .write: try session.exec("UPDATE t SET v = 'paid' WHERE id = 1501")
            case .dump: _ = try engine.dump("test").get()
            case .scan: _ = try session.query("SELECT v FROM t WHERE id = 1")
            case .snapshot:
                let copy = try engine.engine.beginRaftSnapshot { _ in }
                let memory = UnsafeMutableRawBufferPointer.allocate(byteCount: 10_000, alignment: 8)
                defer { memory.deallocate() }
                while try copy.nextFile() != nil {
                    while try copy.read(into: memory) > 0 {}
                    _ = try copy.endFile()
                }
            }
        }
        #expect(error?.code == (hasOtherCopies ? FailureCode.notLeader : FailureCode.corrupt))
        #expect(error?.message.contains("/test is damaged: page ") == true)
        #expect(error?.outcome == .notCommitted)
        #expect(engine.log.now.entries.count == entries)
        #expect(Array(engine.engine.damage.keys) == [DatabaseKey("test")])
        #expect(failure { try engine.session() }?.message == error?.message)
        let lost = try engine.engine.beginRaftSnapshot { _ in }.nextFile()
        #expect(lost?.name == "test" && lost?.oldestUsableCopy != nil)
        #expect(try engine.session("other").query("SELECT count(*) FROM t").rows == [[.integer(2000)]])
    }

    /// SQLite reports such a page in a row, which would blame the database instead of this copy.
    @Test(arguments: ["PRAGMA integrity_check", "PRAGMA quick_check", "SELECT * FROM pragma_integrity_check"])
    func checkFailsAtPageThatItCannotRead(sql: String) throws {
        let first = try TestEngine(Self.withChecksums)
        try first.session().exec("CREATE TABLE t (v); INSERT INTO t VALUES (zeroblob(10000))")
        first.engine.close()
        let file = try FileHandle(forWritingTo: URL(filePath: first.directory + "/test"))
        try file.seek(toOffset: 2 * 4096 + 100)
        try file.write(contentsOf: Data([1]))
        try file.close()
        let engine = try TestEngine(after: first, hasOtherCopies: true, Self.withChecksums)
        let error = failure { try engine.session().query(sql) }
        #expect(error?.code == FailureCode.notLeader)
        #expect(error?.message.contains("/test is damaged: page 3 ") == true)
        #expect(Array(engine.engine.damage.keys) == [DatabaseKey("test")])
    }

    #if os(Linux)
        /// The file of the database is intact, so the node knows of no damage.
        @Test(arguments: ["PRAGMA integrity_check", "SELECT * FROM pragma_quick_check LIMIT 1"], [false, true])
        func checkFailsWhileASpillFileCannotBeRead(sql: String, isCommitted: Bool) throws {
            let engine = try TestEngine { $0.memoryPages = 4 }
            let session = try engine.session()
            try session.exec("PRAGMA cache_size = 2")
            try session.exec("BEGIN IMMEDIATE")
            try session.exec(Self.fill)
            if isCommitted { try session.exec("COMMIT") }
            let paths = try FileManager.default.contentsOfDirectory(atPath: "/proc/self/fd").map {
                "/proc/self/fd/" + $0
            }
            let spills = paths.filter { path in
                let target = (try? FileManager.default.destinationOfSymbolicLink(atPath: path)) ?? ""
                return target.hasPrefix(engine.directory + "/") && target.hasSuffix("(deleted)")
            }
            try #require(spills.count == 1)
            let file = try #require(FileHandle(forUpdatingAtPath: spills[0]))
            let content = try #require(try file.readToEnd())
            try file.truncate(atOffset: 0)
            #expect(failure { try session.query(sql) }?.message.contains("disk I/O error") == true)
            try file.write(contentsOf: content)
            #expect(try session.query(sql).rows == [[.text("ok")]])
            #expect(engine.engine.damage.isEmpty)
        }
    #endif

    @Test func lostChecksumsAreComputedAndComparedWithTheDigest() throws {
        let first = try Self.filled()
        let checksums = first.directory + "/checksums-journal"
        let saved = try #require(PageChecksums(contentsOf: checksums + "/test"))
        #expect(saved.digest == first.log.now.checkpoints[DatabaseKey("test")]?.digest)
        try FileManager.default.removeItem(atPath: checksums)
        try TestEngine(after: first, Self.withChecksums).engine.close()
        #expect(PageChecksums(contentsOf: checksums + "/test")?.values == saved.values)

        try FileManager.default.removeItem(atPath: checksums)
        try Self.changeValue(of: first)
        let error = failure { try TestEngine(after: first, Self.withChecksums) }
        #expect(error?.message.hasSuffix("/test is damaged: its content is not what this node has written") == true)
    }

    @Test func fileWithoutDigestIsTrustedOnce() throws {
        let first = try Self.filled()
        let digest = first.log.now.checkpoints[DatabaseKey("test")]?.digest
        first.log.change { $0.checkpoints[DatabaseKey("test")]?.digest = 0 }
        try TestEngine(after: first).engine.close()
        #expect(first.log.now.checkpoints[DatabaseKey("test")]?.digest == digest)
    }

    @Test func fileThatTheLogDoesNotKnowIsNeitherServedNorSent() throws {
        let first = try Self.filled()
        try FileManager.default.copyItem(atPath: first.directory + "/test", toPath: first.directory + "/stray")
        let engine = try TestEngine(after: first)
        let copy = try engine.engine.beginRaftSnapshot { _ in }
        var names: [String] = []
        while let file = try copy.nextFile() {
            names.append(file.name)
            _ = try copy.endFile()
        }
        #expect(names == ["other", "test"])
        #expect(failure { try engine.session("stray") }?.message.contains("was not written by this node") == true)
    }

    /// A node closes its engine before it stops Raft.
    @Test func closedEngineAppliesNothingAndFindsNoDamage() throws {
        let leader = try Self.filled()
        let follower = try TestEngine(leads: false, hasOtherCopies: true)
        let entries = leader.log.now.entries
        follower.log.change { ($0.entries, $0.committed) = (entries, entries.count) }
        for (position, entry) in entries.dropLast().enumerated() {
            try follower.log.apply(entry, position, to: follower.engine)
        }
        follower.engine.close()
        let last = Entry(index: LogIndex(UInt64(entries.count)), term: .zero, kind: .command, data: entries.last!)
        #expect(try follower.engine.attempt(last)?.reason == "the node is shutting down")
        #expect(follower.engine.damage.isEmpty)
        #expect(follower.engine.appliedIndex == last.index.previous)
        let again = try TestEngine(after: follower)
        #expect(try again.session("other").query("SELECT count(*) FROM t").rows == [[.integer(2000)]])
    }

    /// A checkpoint can end just after its engine has closed.
    @Test func closedEngineKeepsEntriesThatItsFilesLack() throws {
        let engine = try TestEngine()
        engine.log.change { $0.markFailure = .failed("the disk hangs") }
        try engine.session().exec(Self.fill)
        engine.engine.releaseEntries()
        let released = engine.log.now.released
        #expect(released < engine.engine.currentIndex)
        engine.engine.close()
        engine.engine.releaseEntries()
        #expect(engine.log.now.released == released)
    }

    @Test func followerKeepsDamagedFileAndItsEntries() throws {
        let first = try Self.filled()
        let file = URL(filePath: first.directory + "/test")
        let (intact, checkpoints) = (try Data(contentsOf: file), first.log.now.checkpoints)
        let leader = try TestEngine(after: first)
        try leader.session().exec("DELETE FROM t")
        let deletion = LogIndex(UInt64(leader.log.now.entries.count))
        try leader.session("other").exec("DELETE FROM t")
        leader.log.change { $0.markFailure = .failed("the process was killed") }
        leader.engine.close()
        leader.log.change { ($0.checkpoints, $0.markFailure, $0.released) = (checkpoints, nil, .zero) }
        try intact.prefix(40960).write(to: file)

        let follower = try TestEngine(after: first, leads: false, hasOtherCopies: true)
        #expect(follower.engine.damage[DatabaseKey("test")]?.contains("has 40960 bytes") == true)
        follower.engine.close()
        #expect(try #require(follower.log.now.checkpoints[DatabaseKey("other")]).done > deletion)
        #expect(follower.log.now.released < deletion)
        #expect(try Data(contentsOf: file) == intact.prefix(40960))
    }

    @Test func replicasHaveTheSameDigestsAtTheSameIndex() throws {
        let leader = try TestEngine { $0.checkpointPages = 8 }
        let session = try leader.session()
        var digests: [LogIndex: [DatabaseKey: UInt64]] = [:]
        for sql in [Self.fill, "DELETE FROM t WHERE id > 9", "VACUUM", "INSERT INTO t (v) VALUES (zeroblob(99999))"] {
            try session.exec(sql)
            let index = LogIndex(UInt64(leader.log.now.entries.count))
            digests[index] = leader.engine.digests(at: index)
            // Unlike a dump, a snapshot has the content of the free pages.
            var file: [UInt8] = []
            try leader.engine.withSnapshot(of: DatabaseKey("test")) { try $0?.read { file += $0 } }
            let checksums = stride(from: 0, to: file.count, by: 4096).map { (offset: Int) -> UInt32 in
                let number = UInt32(offset / 4096) + 1
                return file[offset..<offset + 4096].withUnsafeBytes { PageChecksums.checksum(of: $0, number: number) }
            }
            #expect(digests[index] == [DatabaseKey("test"): PageChecksums(values: checksums).digest])
        }
        try leader.delete("test").get()
        let (follower, entries) = (try TestEngine(leads: false), leader.log.now.entries)
        for (position, entry) in entries.enumerated() { try follower.log.apply(entry, position, to: follower.engine) }
        for (index, expected) in digests { #expect(follower.engine.digests(at: index) == expected) }
        #expect(Set(digests.values).count == 4)
        #expect(follower.engine.digests(at: LogIndex(UInt64(entries.count))) == [:])
    }
}
