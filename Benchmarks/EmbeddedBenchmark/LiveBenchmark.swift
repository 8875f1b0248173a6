import BenchmarkSupport
import Dqlite
import Foundation
import Logging
import ServiceLifecycle
import TestSupport

/// Measures local reads and observers on three copies of a database.
///
/// The copies run in this process, so they share its executor. They replicate over TCP on the loopback interface.
struct LiveBenchmark {
    enum Part: String, CaseIterable {
        /// Selects by key on a follower's copy, and in plain SQLite.
        case select
        /// The time until an observer on a follower's copy sees an insert.
        case latency
        /// Inserts with and without observers of other tables.
        case observers
        /// Inserts beside observers of the same table.
        case inboxes
        /// More transactions than the copies can run.
        case overload
    }

    private typealias Instant = ContinuousClock.Instant
    private struct Failure: Error { var message: String }

    private static let observers = 1000
    /// The number of tables that the observers read. Each observer reads another row.
    private static let tables = 100

    private let leader: DqliteDatabase
    private let followers: [DqliteDatabase]
    private let rounds: Rounds

    static func run(_ parts: [Part], rounds: Rounds, in directory: URL, logger: Logger) async throws {
        let members = (0..<3).map { _ in DqliteAddress.hostname("127.0.0.1", port: LoopbackPort.unassigned()) }
        let copies = members.enumerated().map { index, address in
            let data = directory.appending(path: "copy-\(index)").path
            return DqliteDatabase(
                "items", configuration: .init(members: members, address: address, dataDirectory: data), logger: logger)
        }
        let services = ServiceGroup(services: copies, logger: logger)
        async let running: Void = services.run()
        for copy in copies { try await copy.waitUntilReady() }
        try await EmbeddedBenchmark.fill(copies[0])
        guard let leader = copies.first(where: { $0.status?.isServing == true }) else {
            throw Failure(message: "no copy leads")
        }
        let term = leader.status?.term
        let benchmark = Self(leader: leader, followers: copies.filter { $0 !== leader }, rounds: rounds)
        for part in parts {
            switch part {
            case .select: try await benchmark.compareSelects(with: EmbeddedBenchmark.plainSubject(in: directory))
            case .latency: try await benchmark.compareLatency()
            case .observers: try await benchmark.compareInserts()
            case .inboxes: try await InboxBenchmark(copies: [leader] + benchmark.followers, rounds: rounds).run()
            case .overload: try await OverloadBenchmark(copies: [leader] + benchmark.followers, rounds: rounds).run()
            }
            guard leader.status?.term == term else { throw Failure(message: "an election has disturbed the figures") }
        }
        await services.triggerGracefulShutdown()
        try await running
    }

    // MARK: Local reads

    private func compareSelects(with plain: OwnSubject) async throws {
        try await self.waitForFollowers()
        let local = EmbeddedBenchmark.subject("follower", self.followers[0].reading(.local))
        try await self.rounds.compareReads("Local select by key", .select, local, plain)
    }

    private func waitForFollowers() async throws {
        let token = self.leader.readToken
        for follower in self.followers {
            _ = try await follower.reading(.local(after: token)).value("SELECT count(*) FROM item", as: Int.self)
        }
    }

    // MARK: Latency

    /// The median times of a round in microseconds.
    private struct Latency {
        var insert: Double
        /// This is negative if the observer sees the row before the insert returns.
        var fromReturn: Double
        var fromStart: Double
    }

    private func compareLatency() async throws {
        let results = try await self.rounds.run(
            { try await self.observedLatency() }, { try await self.insertLatency() })
        Rounds.showTitles("Observer on another copy, median us", "observed", "insert alone")
        Rounds.show("from the insert's return", results.map { ($0.fromReturn, $1) }, digits: 0)
        Rounds.show("from the insert's start", results.map { ($0.fromStart, $1) }, digits: 0)
        Rounds.show("the insert itself", results.map { ($0.insert, $1) }, digits: 0)
    }

    /// Returns the ID of the new row.
    private func insert() async throws -> Int64 {
        try await self.leader.execute("INSERT INTO event (name, item) VALUES (\("event"), \(1))").lastInsertRowID
    }

    /// Returns the median time of an insert without observers, in microseconds.
    private func insertLatency() async throws -> Double {
        var times: [Duration] = []
        let end = ContinuousClock.now + self.rounds.time
        repeat {
            times.append(try await ContinuousClock().measure { _ = try await self.insert() })
        } while ContinuousClock.now < end
        return Self.microseconds(times)
    }

    /// Each insert waits until the observer has seen the previous one. Otherwise, the next entry would tell the
    /// follower of the commit, and hide how long that takes in a quiet cluster.
    private func observedLatency() async throws -> Latency {
        let (sightings, continuation) = AsyncThrowingStream.makeStream(of: (id: Int64, time: Instant).self)
        return try await withThrowingTaskGroup(of: Void.self) { group in
            defer { group.cancelAll() }
            group.addTask {
                do {
                    let newest = self.followers[0].observe {
                        try await $0.value("SELECT coalesce(max(id), 0) FROM event", as: Int64.self)
                    }
                    for try await id in newest { continuation.yield((id, .now)) }
                    continuation.finish()
                } catch {
                    continuation.finish(throwing: error)
                }
            }
            var iterator = sightings.makeAsyncIterator()
            _ = try await iterator.next()
            var samples: [(start: Instant, end: Instant, seen: Instant)] = []
            let last = ContinuousClock.now + self.rounds.time
            repeat {
                let start = ContinuousClock.now
                let id = try await self.insert()
                let end = ContinuousClock.now
                var sighting = try await iterator.next()
                while let earlier = sighting, earlier.id < id { sighting = try await iterator.next() }
                guard let sighting else { throw Failure(message: "the observation has ended") }
                samples.append((start, end, sighting.time))
            } while ContinuousClock.now < last
            return Latency(
                insert: Self.microseconds(samples.map { $0.end - $0.start }),
                fromReturn: Self.microseconds(samples.map { $0.seen - $0.end }),
                fromStart: Self.microseconds(samples.map { $0.seen - $0.start }))
        }
    }

    private static func microseconds(_ times: [Duration]) -> Double { median(times.map { $0.inSeconds * 1e6 }) }

    // MARK: Observers of other tables

    private func compareInserts() async throws {
        try await self.leader.withTransaction { transaction in
            for table in 0..<Self.tables {
                try await transaction.execute(
                    DqliteQuery(unsafeSQL: "CREATE TABLE other\(table) (id INTEGER PRIMARY KEY, name TEXT NOT NULL)"))
                try await transaction.insert(
                    into: "other\(table)", columns: ["id", "name"],
                    rows: (0..<Self.observers / Self.tables).map { ($0, "row \($0)") })
            }
        }
        try await self.waitForFollowers()
        let subject = EmbeddedBenchmark.subject("leader", self.leader)
        Rounds.showTitles("Inserts/s, \(Self.observers) observers", "with", "without")
        for tasks in [1, 16] {
            func rate() async throws -> Double {
                try await subject.rate(of: .insert, tasks: tasks, time: self.rounds.time)
            }
            let results = try await self.rounds.run({ try await self.withObservers(rate) }, rate)
            Rounds.show("\(tasks) at a time", results, digits: 0)
        }
    }

    /// Spreads the observers over all copies, and runs `body` when each has its first result.
    private func withObservers(_ body: () async throws -> Double) async throws -> Double {
        let copies = [self.leader] + self.followers
        let (starts, continuation) = AsyncThrowingStream.makeStream(of: Void.self)
        return try await withThrowingTaskGroup(of: Void.self) { group in
            for number in 0..<Self.observers {
                let query = DqliteQuery(
                    unsafeSQL: "SELECT name FROM other\(number % Self.tables) WHERE id = \(number / Self.tables)")
                group.addTask {
                    do {
                        let names = copies[number % copies.count].observe { try await $0.value(query, as: String.self) }
                        for try await _ in names { continuation.yield() }
                    } catch {
                        continuation.finish(throwing: error)
                    }
                }
            }
            defer { group.cancelAll() }
            var iterator = starts.makeAsyncIterator()
            for _ in 0..<Self.observers { try await iterator.next() }
            let result = try await body()
            // An observer that has failed costs nothing, and would improve the result.
            continuation.finish()
            guard try await iterator.next() == nil else { throw Failure(message: "an unchanged result was repeated") }
            return result
        }
    }
}
