import DqliteProtocol
import DqliteRaft
import Foundation
import TestTraits
import Testing

@testable import DqliteEngine

@Suite("Committed entries that cannot be applied yet", .exclusive, .timeLimit(.minutes(2)))
struct EngineObstacleTests {
    /// Returns the entries of a table with this many rows of 20 KB.
    private func entries(rows: Int) throws -> [Entry] {
        let leader = try TestEngine()
        try leader.session().exec("CREATE TABLE t (a)")
        for _ in 0..<rows { try leader.session().exec("INSERT INTO t VALUES (zeroblob(20000))") }
        return leader.log.now.entries.enumerated().map { position, data in
            Entry(
                index: LogIndex(UInt64(position + 1)), term: Term(1), kind: data.isEmpty ? .barrier : .command,
                data: data)
        }
    }

    @Test func entryWaitsUntilItsFileCanBeOpened() throws {
        let (entries, follower) = (try self.entries(rows: 1), try TestEngine(leads: false))
        #expect(symlink("elsewhere", follower.directory + "/test") == 0)
        #expect(try follower.engine.attempt(entries[0]) == nil)
        #expect(try follower.engine.attempt(entries[1])?.reason.contains("symbolic link") == true)
        #expect(follower.engine.appliedIndex == entries[0].index)
        unlink(follower.directory + "/test")
        for entry in entries[1...] { #expect(try follower.engine.attempt(entry) == nil) }
        #expect(try follower.session().query("SELECT count(*) FROM t").rows == [[.integer(1)]])
    }

    @Test func unreadableEntryIsNeitherSkippedNorFatal() throws {
        let follower = try TestEngine(leads: false)
        #expect(try follower.engine.attempt(Entry(index: LogIndex(1), term: Term(1), data: [1, 99])) != nil)
        #expect(follower.engine.appliedIndex == .zero)
    }

    @Test func entryWaitsForCheckpointWithoutBlocking() throws {
        let entries = try self.entries(rows: 40)
        let follower = try TestEngine(leads: false) { ($0.softMemoryLimit, $0.hardMemoryLimit) = (50_000, 100_000) }
        follower.log.change { ($0.entries, $0.durableLimit) = (entries.map(\.data), 0) }
        let rest = try entries.drop { try follower.engine.attempt($0) == nil }
        #expect(rest.count > 20)
        follower.log.change { $0.durableLimit = nil }
        for entry in rest { try follower.engine.apply(entry) }
        #expect(try follower.session().query("SELECT count(*) FROM t").rows == [[.integer(40)]])
    }
}
