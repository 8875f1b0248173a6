import DqliteProtocol
import DqliteRaft
import TestTraits
import Testing

@testable import DqliteEngine

@Suite("Shares of threads", .exclusive)
struct FairQueueTests {
    private final class Key {}

    private let connections = (0..<21).map { _ in Key() }
    private let databases = (0..<2).map { _ in Key() }

    private func owner(_ connection: Int, _ database: Int = 0) -> JobOwner {
        JobOwner(
            connection: ObjectIdentifier(self.connections[connection]),
            database: ObjectIdentifier(self.databases[database]))
    }

    @Test("one connection gets at most half of the threads, and the next one at most half of the rest")
    func connectionsShare() {
        var queue = self.queue(threads: 16)
        for job in 0..<20 { queue.append(job, for: self.owner(0)) }
        let first = queue.popAll()
        #expect(first.map(\.element) == Array(0..<7))
        for job in 100..<120 { queue.append(job, for: self.owner(1, 1)) }
        #expect(queue.popAll().map(\.element) == Array(100..<104))
        for job in first.prefix(3) { queue.finished(job) }
        #expect(queue.popAll().map(\.element) == [7, 104])
        #expect(queue.count == 27)
    }

    @Test("the connections to a database leave threads for other databases")
    func databasesShare() {
        var queue = self.queue(threads: 16)
        for connection in 0..<20 { queue.append(connection, for: self.owner(connection)) }
        #expect(queue.popAll().count == 12)
        queue.append(50, for: self.owner(20, 1))
        #expect(queue.popAll().map(\.element) == [50])
    }

    @Test("connections with many jobs leave threads for those that use none")
    func reservedThreads() {
        var queue = self.queue(threads: 64)
        for connection in 0..<7 {
            for job in 0..<70 { queue.append(job, for: self.owner(connection)) }
            _ = queue.popAll()
        }
        queue.append(100, for: self.owner(7))
        #expect(queue.popAll().map(\.element) == [100])
    }

    @Test("if all threads are in use for a long time, the connection that uses the most loses its oldest job")
    func jobToStop() throws {
        let start = Instant(.seconds(100))
        var queue = self.queue(threads: 4)
        for job in 0..<3 { queue.append(job, for: self.owner(0)) }
        for job in 10..<12 { queue.append(job, for: self.owner(1, 1)) }
        for second in 0..<3 { #expect(queue.popFirst(now: start + .seconds(second)) != nil) }
        #expect(queue.popFirst(now: start) == nil)
        queue.append(30, for: self.owner(3, 1))
        #expect(queue.popFirst(now: start + .seconds(3)) != nil)
        #expect(queue.jobToStop(for: self.owner(1, 1), now: start + .seconds(100)) == nil)
        queue.append(20, for: self.owner(2))
        #expect(queue.jobToStop(for: self.owner(2), now: start + .seconds(5)) == nil)
        #expect(queue.jobToStop(for: self.owner(2), now: start + .seconds(6)) == 0)
        // This job already has to end, and the others have not used much time.
        #expect(queue.jobToStop(for: self.owner(2), now: start + .seconds(6)) == nil)
        #expect(queue.jobToStop(for: self.owner(2), now: start + .seconds(11)) == 10)
    }

    @Test("removed jobs do not run, and the connection loses its turn if it has no others")
    func removal() {
        var queue = self.queue(threads: 1)
        for job in 0..<2 { queue.append(job, for: self.owner(0)) }
        queue.append(10, for: self.owner(1))
        queue.remove(for: self.owner(0)) { $0 == 0 }
        queue.remove(for: self.owner(1)) { $0 == 10 }
        #expect(queue.count == 1)
        #expect(!queue.contains(jobsOf: self.owner(1).connection))
        #expect(queue.popAll().map(\.element) == [1])
        #expect(queue.total == 1)
    }

    @Test("the job with the lowest rank can run first, if its connection may use another thread")
    func lowestRank() throws {
        var queue = self.queue(threads: 2)
        for (connection, job) in [(0, 5), (1, 3), (2, 4), (1, 1)] { queue.append(job, for: self.owner(connection)) }
        let first = try #require(queue.popLowest(now: .now) { $0 })
        #expect(first.element == 3)
        #expect(queue.popLowest(now: .now) { $0 }?.element == 4)
        #expect(queue.popLowest(now: .now) { $0 } == nil)
        queue.finished(first)
        #expect(queue.popLowest(now: .now) { $0 }?.element == 1)
        #expect(queue.count == 1)
    }

    @Test("endless queries of many connections take turns, and do not delay short queries")
    func longQueriesTakeTurns() throws {
        let engine = try TestEngine { $0.maximumThreads = 2 }
        let sinks = try (0..<20).map { _ in try engine.session().startQuery(Self.endless) }
        let other = try engine.session()
        for number in 0..<20 { #expect(try other.query("SELECT \(number)").rows == [[.integer(Int64(number))]]) }
        // This query is long, too, but gets its turns.
        let long = Self.endless.replacing("FROM n)", with: "FROM n LIMIT 200000)")
        #expect(try other.query(long).rows == [[.integer(200_000)]])
        #expect(sinks.allSatisfy { $0.now.end == nil })
        engine.engine.close()
        for sink in sinks { _ = sink.waitForEnd() }
    }

    @Test("a waiting request takes the thread of a long one")
    func stoppedRequest() throws {
        let engine = try TestEngine {
            $0.maximumThreads = 2
            $0.maximumShortRead = .seconds(600)
            $0.maximumThreadTime = .zero
        }
        let sinks = try (0..<2).map { _ in try engine.session().startQuery(Self.endless) }
        let other = try engine.session()
        let sink = try other.startQuery("SELECT 1")
        let limit = ContinuousClock.now + .seconds(30)
        while sink.now.end == nil, ContinuousClock.now < limit { other.session.alarm(now: .now) }
        #expect(try other.rows(of: sink).rows == [[.integer(1)]])
        let ended = sinks.compactMap(\.now.end)
        guard case .failure(let error) = ended.first else {
            Issue.record("expected a failure, got \(ended)")
            return
        }
        #expect(error.code == 9)
        #expect(error.message.contains("while other clients waited for a thread"))
    }

    private static let endless = "WITH RECURSIVE n(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM n) SELECT max(x) FROM n"

    private func queue(threads: Int) -> FairQueue<Int> { FairQueue(threads: threads, maximumTime: .seconds(10)) }

    @Test("connections with waiting jobs take turns")
    func turns() {
        var queue = self.queue(threads: 1)
        for job in 0..<3 { queue.append(job, for: self.owner(0)) }
        for job in 10..<12 { queue.append(job, for: self.owner(1)) }
        var order: [Int] = []
        while let job = queue.popFirst(now: .now) {
            order.append(job.element)
            #expect(queue.popAll().isEmpty)
            queue.finished(job)
        }
        #expect(order == [0, 10, 1, 11, 2])
    }

    @Test("endless queries prevent neither writes nor, if they come from one connection, the reads of others")
    func endlessQueries() throws {
        let engine = try TestEngine { $0.maximumThreads = 8 }
        let connection = Key()
        let sessions = try (0..<20).map { _ in try engine.session(connection: ObjectIdentifier(connection)) }
        let others = try (0..<20).map { _ in try engine.session() }
        var sinks = try sessions.map { try $0.startQuery(Self.endless) }
        let writer = try engine.session()
        try writer.exec("CREATE TABLE t (a); BEGIN; INSERT INTO t VALUES (1); COMMIT")
        #expect(try writer.query("SELECT a FROM t").rows == [[.integer(1)]])
        sinks += try others.map { try $0.startQuery(Self.endless) }
        // An Exec request runs a query up to its first row, which an endless query never returns.
        sinks += try (0..<20).map { _ in try engine.session().startExec(Self.endless) }
        try engine.session("other").exec("CREATE TABLE t (a); INSERT INTO t VALUES (1)")
        try writer.exec("INSERT INTO t VALUES (2)")
        engine.engine.close()
        for sink in sinks { _ = sink.waitForEnd() }
    }
}

extension FairQueue {
    /// Starts all jobs that may run.
    fileprivate mutating func popAll() -> [Running] {
        var jobs: [Running] = []
        while let job = self.popFirst(now: .now) { jobs.append(job) }
        return jobs
    }
}
