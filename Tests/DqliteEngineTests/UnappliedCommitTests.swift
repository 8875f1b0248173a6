import DqliteProtocol
import DqliteRaft
import TestTraits
import Testing

@testable import DqliteEngine

/// A follower can show a commit before its leader has applied it, so the leader's reads wait for it (rule 28).
@Suite(.exclusive) struct UnappliedCommitTests {
    private let engine: HeldEngine

    /// Leaves an UPDATE of the database `test` committed, but not applied.
    init() throws {
        self.engine = try HeldEngine(after: TrueResponseTests.schema)
        try self.engine.send("UPDATE t SET v = 'new'", in: self.engine.session())
        self.engine.log.change { $0.unappliedCommit = LogIndex(99) }
    }

    @Test func readWaitsForItsOwnDatabase() throws {
        let session = try self.engine.session()
        let sink = try self.engine.send("SELECT v FROM t WHERE k = 'a'", in: session, as: .query)
        #expect(sink.now.end == nil && session.session.termToConfirm == nil)
        #expect(self.engine.engine.engine.unappliedCommit(of: "test") == LogIndex(99))
        self.engine.commit()
        for resume in self.engine.log.now.entryWaits { resume(true) }
        self.engine.commit()
        #expect(try session.rows(of: sink).rows == [[.text("new")]])
    }

    @Test func waitEndsAtTheTimeout() throws {
        let sink = try self.engine.send("SELECT v FROM t", in: self.engine.session(), as: .query, timeout: .seconds(1))
        self.engine.pass(.seconds(1))
        #expect(sink.error?.code == FailureCode.interrupted)
    }

    @Test func readOfAnotherDatabaseDoesNotWait() throws {
        let session = try self.engine.engine.session("other", .protobuf)
        let sink = try self.engine.send("SELECT 1", in: session, as: .query)
        #expect(try session.rows(of: sink).rows == [[.integer(1)]])
        for name in ["other", "closed"] { #expect(self.engine.engine.engine.unappliedCommit(of: name) == nil) }
    }
}
