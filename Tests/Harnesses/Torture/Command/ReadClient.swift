import Dqlite
import Foundation
import NodeProcess
import TestSupport
import UntidyPrograms

/// A database in a node's process, or a remote client.
protocol ReadSource: DqliteQueryable {
    var readToken: DqliteReadToken { get }
    func reading(_ consistency: DqliteCallOptions.ReadConsistency) -> Self
    func observation() -> DqliteObservation<ReadClient.Result>
}

extension DqliteDatabase: ReadSource {
    func observation() -> DqliteObservation<ReadClient.Result> { self.observe { try await ReadClient.result($0) } }
}

extension DqliteClient: ReadSource {
    func observation() -> DqliteObservation<ReadClient.Result> { self.observe { try await ReadClient.result($0) } }
}

/// Writes, reads locally, and observes on one copy. ``ReadChecker`` checks its journals.
///
/// Each write adds a row, whose ID is the new version of the database. A trigger counts the rows in another table.
struct ReadClient: Sendable {
    typealias Result = (version: Int, count: Int)

    static let database = "reads.db"
    static let schema = """
        CREATE TABLE IF NOT EXISTS event (version INTEGER PRIMARY KEY, pad BLOB);
        CREATE TABLE IF NOT EXISTS total AS SELECT 0 AS count;
        CREATE TRIGGER IF NOT EXISTS counter AFTER INSERT ON event BEGIN UPDATE total SET count = count + 1; END
        """
    static let version: DqliteQuery = "SELECT coalesce(max(version), 0) FROM event"
    /// A bound that never applies, so that it cannot hide the loss of another guarantee.
    private static let unlimitedLag = Duration.seconds(86_400)

    private let source: any ReadSource
    private let files: ReadFiles
    private let calls: Journal
    private let results: Journal
    /// The journals from which this copy takes tokens.
    private let peers: [String]
    private let run: RunState

    /// - Parameter copy: The number of the node, or `nodes` for the remote client.
    init(_ source: any ReadSource, copy: Int, nodes: Int, files: ReadFiles, run: RunState) throws {
        self.source = source
        self.files = files
        self.calls = try Journal(path: files.calls)
        self.results = try Journal(path: files.results)
        self.peers = (0...nodes).filter { $0 != copy }.map(files.latestCalls)
        self.run = run
        try? FileManager.default.removeItem(atPath: files.latestCalls(of: copy))
        try FileManager.default.createSymbolicLink(
            atPath: files.latestCalls(of: copy), withDestinationPath: files.calls)
    }

    /// Runs until the task is canceled.
    func run(seed: UInt64) async {
        // The schema may not exist yet.
        while !Task.isCancelled, (try? await self.source.value(Self.version, as: Int.self)) == nil {
            await pause(.milliseconds(50))
        }
        let steps = [self.writeAndRead, self.readWithBound, self.readWithToken, self.readByDefault]
        // Use separate tasks, so that local reads continue while other calls wait for a leader.
        await withTaskGroup(of: Void.self) { group in
            for (index, step) in steps.enumerated() {
                group.addTask {
                    var random = SeededRandom(seed: seed &+ UInt64(index))
                    while !Task.isCancelled {
                        await step(&random)
                        await pause(.milliseconds(random.below(max(60, 8 * self.run.pace))))
                    }
                }
            }
            group.addTask { while !Task.isCancelled { await self.observe() } }
        }
    }

    // MARK: Calls

    @Sendable private func writeAndRead(_ random: inout SeededRandom) async {
        // The workloads of this process stop too, because their commits could wake an observer that is stuck.
        if FileManager.default.fileExists(atPath: self.files.endOfWrites) { self.run.isOver = true }
        if self.run.isOver { return }
        let insert: DqliteQuery = "INSERT INTO event (pad) VALUES (randomblob(200))"
        switch random.below(4) {
        case 0: await self.record(.write) { Int(try await self.source.execute(insert).lastInsertRowID) }
        case 1:
            await self.record(.write) {
                try await self.source.value("INSERT INTO event DEFAULT VALUES RETURNING version", as: Int.self)
            }
        case 2:
            await self.record(.write) {
                try await self.source.withTransaction { Int(try await $0.execute(insert).lastInsertRowID) }
            }
        default: await self.record(.linearizableRead) { try await self.source.value(Self.version, as: Int.self) }
        }
        await self.read(maximumLag: Self.unlimitedLag)
    }

    @Sendable private func readByDefault(_ random: inout SeededRandom) async {
        let kind: Int = random.below(4)
        await self.record(.linearizableRead) {
            switch kind {
            case 0: try await self.source.value(Self.version, as: Int.self)
            case 1: try await self.source.withTransaction(.deferred) { try await $0.value(Self.version, as: Int.self) }
            default:
                try await self.source.read(repeatable: kind == 2) { try await $0.value(Self.version, as: Int.self) }
            }
        }
    }

    @Sendable private func readWithBound(_ random: inout SeededRandom) async {
        await self.read(maximumLag: .milliseconds(random.once(in: 2) ? 100 : 1000), inTransaction: random.once(in: 2))
    }

    @Sendable private func readWithToken(_ random: inout SeededRandom) async {
        guard let other = Journal.lastEntry(ReadEvent.self, path: self.peers[random.below(self.peers.count)]),
            let token = other.token
        else { return }
        let consistency = DqliteCallOptions.ReadConsistency.local(maximumLag: Self.unlimitedLag, after: token)
        let (options, inTransaction) = (DqliteCallOptions(readConsistency: consistency), random.once(in: 2))
        await self.record(.localRead(maximumLag: Self.unlimitedLag, tokenVersion: other.version)) {
            guard inTransaction else {
                return try await self.source.value(Self.version, as: Int.self, options: options)
            }
            return try await self.source.reading(consistency).read(repeatable: true) {
                try await $0.value(Self.version, as: Int.self)
            }
        }
    }

    private func read(maximumLag: Duration, inTransaction: Bool = false) async {
        await self.record(.localRead(maximumLag: maximumLag, tokenVersion: nil)) {
            let source = self.source.reading(.local(maximumLag: maximumLag))
            guard inTransaction else { return try await source.value(Self.version, as: Int.self) }
            return try await source.read(repeatable: true) { try await $0.value(Self.version, as: Int.self) }
        }
    }

    /// Records a call, which returns the version that it wrote or read.
    private func record(_ action: ReadEvent.Action, _ call: () async throws -> Int) async {
        let began = self.run.clock.now
        do {
            let version = try await call()
            self.calls.append(
                ReadEvent(
                    began: began, ended: self.run.clock.now, action: action, version: version,
                    token: self.source.readToken))
        } catch {
            if Task.isCancelled { return }
            self.calls.append(
                ReadEvent(
                    began: began, ended: self.run.clock.now, action: .failedCall("\(error)"),
                    causes: Cause.all(of: error, onlyReads: action != .write)))
        }
    }

    // MARK: The observer

    static func result(_ snapshot: DqliteSnapshot) async throws -> Result {
        let version = try await snapshot.value(Self.version, as: Int.self)
        // Leave time for a commit between the queries.
        await pause(.milliseconds(5))
        return (version, try await snapshot.value("SELECT count FROM total", as: Int.self))
    }

    /// Records the results of an observer until it ends.
    private func observe() async {
        let began = self.run.clock.now
        func record(_ action: ReadEvent.Action, version: Int = 0) {
            self.results.append(ReadEvent(began: began, ended: self.run.clock.now, action: action, version: version))
        }
        do {
            for try await result in self.source.observation() {
                record(.result(count: result.count), version: result.version)
            }
            // If the node fails, the client stops shortly before this task is canceled.
            await pause(.seconds(5))
            if !Task.isCancelled { record(.unexpectedEnd("no error")) }
        } catch {
            record((error as? DqliteError)?.code == .noLeader ? .cutOff : .unexpectedEnd(String(reflecting: error)))
            await pause(.milliseconds(100))
        }
    }
}

/// The files of a ``ReadClient``. All processes of a run use the same folder.
struct ReadFiles: Hashable, Sendable {
    /// The beginning of the paths of the process's journals.
    let journal: String

    var calls: String { self.journal + "calls" }
    var results: String { self.journal + "results" }
    /// A file that tells all processes to stop writing.
    var endOfWrites: String { self.shared("end-of-writes") }
    /// A file with which a simulated process says that its workloads have ended.
    var complete: String { self.journal + "complete" }

    /// Returns the path of a link to the calls of a copy's latest process.
    func latestCalls(of copy: Int) -> String { self.shared("calls.\(copy + 1)") }

    private func shared(_ name: String) -> String {
        URL(filePath: self.journal).deletingLastPathComponent().appending(path: name).path(percentEncoded: false)
    }
}
