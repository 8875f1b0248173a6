import Logging
import NIOCore
import Synchronization

extension JobRunner {
    /// Runs the jobs of each database for as long as a live query returns its name.
    package func run(
        inDatabases names: DqliteQuery, migrations: DqliteMigrations,
        open: @escaping @Sendable (String) async throws -> Target
    ) async {
        let main: String = self.client.configuration.database
        let list = DatabaseList(self.client, migrations)
        await withDiscardingTaskGroup { group in
            await self.retrying(in: main) { backoff in
                for try await rows in self.client.observe(names, file: self.file, line: self.line) {
                    backoff = .ofJobs
                    var listed: Set<[UInt8]> = []
                    for row in rows {
                        do {
                            listed.insert(Array(try row.decode(String.self, file: self.file, line: self.line).utf8))
                        } catch {
                            self.report(.query, error, in: main)
                        }
                    }
                    for name in list.replace(with: listed) { group.addTask { await self.run(name, in: list, open) } }
                }
            }
            group.cancelAll()
        }
    }

    private func run(
        _ bytes: [UInt8], in list: DatabaseList, _ open: @escaping @Sendable (String) async throws -> Target
    ) async {
        let name = String(decoding: bytes, as: UTF8.self)
        while !Task.isCancelled, let removal = list.nextRemoval(of: bytes) {
            await withDiscardingTaskGroup { group in
                group.addTask { await self.run(in: name, of: list, open) }
                _ = await removal.wait(onCancel: {})
                group.cancelAll()
            }
        }
    }

    private func run(in name: String, of list: DatabaseList, _ open: (String) async throws -> Target) async {
        var (pause, wasMissing): (Duration, Bool) = (.zero, false)
        await self.run(in: name) {
            while true {
                await self.client.board.eventLoop.wait(for: exchange(&pause, with: .zero))
                try Task.checkCancellation()
                let semaphore: CallSemaphore = try await list.takePermit(toOpen: name)
                defer { semaphore.release() }
                let start: NIODeadline = self.client.now
                do {
                    return try await open(name)
                } catch let error as DqliteError where error.isDatabaseMissing {
                    // A database that does not exist yet has no jobs.
                    pause = .seconds(5)
                    guard !exchange(&wasMissing, with: true) else { continue }
                    self.client.logger.notice("Waiting for a database to be created", metadata: self.metadata(name))
                } catch let error as DqliteError where error.reaction(of: .work) == .fail {
                    // Each attempt of a migration blocks the writes to its database.
                    pause = Duration(self.client.now - start) * 10
                    throw error
                }
            }
        }
    }
}

/// Gives each listed database one task, even if its name returns before that task has ended. Names are bytes.
private final class DatabaseList: Sendable {
    private let state: Mutex<(listed: Set<[UInt8]>, tasks: [[UInt8]: Completion<Void>])> = Mutex(([], [:]))
    private let client: DqliteClient
    private let migrations: DqliteMigrations
    private let opening: CallSemaphore
    /// Limits the migrations, so that they leave room for those of requests.
    private let migrating: CallSemaphore

    init(_ client: DqliteClient, _ migrations: DqliteMigrations) {
        self.client = client
        self.migrations = migrations
        self.opening = CallSemaphore(limit: 16, eventLoop: client.board.eventLoop)
        self.migrating = CallSemaphore(limit: 16, eventLoop: client.board.eventLoop)
    }

    /// Waits for a permit, which the caller must release. A database that has its migrations never waits for others'.
    func takePermit(toOpen name: String) async throws -> CallSemaphore {
        try await self.opening.take(until: .distantFuture)
        let database: DqliteClient = self.client.sharingConnections(with: name, requiresDatabase: true)
        // Opening the database reports the same error.
        guard (try? await database.lacks(self.migrations)) == true else { return self.opening }
        self.opening.release()
        try await self.migrating.take(until: .distantFuture)
        return self.migrating
    }

    /// Returns the names that need a new task.
    func replace(with names: Set<[UInt8]>) -> Set<[UInt8]> {
        let (new, removals): (Set<[UInt8]>, [Completion<Void>]) = self.state.withLock { state in
            let new: Set<[UInt8]> = names.subtracting(state.tasks.keys)
            for name in new { state.tasks[name] = Completion() }
            state.listed = names
            return (new, state.tasks.filter { !names.contains($0.key) }.map(\.value))
        }
        for removal in removals { removal.complete(.success(())) }
        return new
    }

    /// Returns a signal for the removal of a name, or `nil` if it is not listed. Its task must then end.
    func nextRemoval(of name: [UInt8]) -> Completion<Void>? {
        self.state.withLock { state in
            state.tasks[name] = state.listed.contains(name) ? Completion() : nil
            return state.tasks[name]
        }
    }
}
