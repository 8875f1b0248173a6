internal import DqliteProtocol
internal import DqliteRaft

/// Copies, imports, and deletes whole databases.
extension Engine {
    /// Deletes a database on all nodes. Sessions that use it see an empty database from then on, and can create new
    /// tables. Each node removes the file when no session uses the database anymore.
    ///
    /// Fails with `FailureCode.databaseNotFound` (1002) if the database does not exist, and with the errors of a write.
    /// `completion` is called on a thread of the engine.
    package func deleteDatabase(
        _ name: String, completion: @escaping @Sendable (Result<Void, EngineError>) -> Void
    ) {
        if self.deleteIfUnavailable(name, completion: completion) { return }
        do throws(EngineError) {
            let session = try self.openSession(database: name, encoding: .protobuf, isStateless: true)
            guard session.database.exists else {
                return session.close { completion(.failure(Self.notFound(session.database.name))) }
            }
            session.replaceDatabase(
                with: .nothing, sink: ReplacementSink { result in session.close { completion(result) } })
        } catch {
            self.clock.perform { completion(.failure(error)) }
        }
    }

    /// Gives a database the content of a file on all nodes, in one transaction. `completion` is called on a thread of
    /// the engine, with the errors of a write.
    ///
    /// - Parameters:
    ///   - path: A file that ``PlainDatabase/prepare(_:orCopyTo:interruption:)`` has returned.
    ///   - replacing: Whether the database may have tables. If no good copy of it is left, it is deleted first.
    ///   - definitions: The definitions on which the file depends, as its check has found them.
    package func importDatabase(
        _ name: String, from path: String, replacing: Bool, interruption: PlainDatabase.Interruption,
        definitions: DefinitionRecord = DefinitionRecord(),
        completion: @escaping @Sendable (Result<Void, EngineError>) -> Void
    ) {
        @Sendable func begin(after deletion: Result<Void, EngineError>) {
            do throws(EngineError) {
                try deletion.get()
                let session = try self.openSession(database: name, encoding: .protobuf, isStateless: true)
                session.replaceDatabase(
                    with: .file(path, replacesContent: replacing, interruption, definitions),
                    sink: ReplacementSink { result in session.close { completion(result) } })
            } catch {
                self.clock.perform { completion(.failure(error)) }
            }
        }
        if replacing, self.deleteIfUnavailable(name, completion: begin) { return }
        begin(after: .success(()))
    }

    /// Copies a database with all its committed changes into a temporary file. `completion` is called on a thread of
    /// the engine.
    ///
    /// Fails with `FailureCode.databaseNotFound` (1002) if the database does not exist, and with SQLITE_FULL (13) if
    /// the copy would fill the disk.
    package func copy(
        database text: String, completion: @escaping @Sendable (Result<DatabaseCopy, EngineError>) -> Void
    ) {
        let database: Database
        do throws(EngineError) {
            database = try self.beginUse(of: DatabaseKey(try DatabaseName(text).file))
        } catch {
            self.clock.perform { completion(.failure(error)) }
            return
        }
        let job = DatabaseJob {
            let result = Result { () throws(EngineError) in
                try DatabaseCopy(of: database, in: self.directory, pool: self.pool)
            }
            self.endUse(of: database)
            completion(result)
        }
        if !self.pool.submit(job, isOptional: true) {
            self.endUse(of: database)
            self.clock.perform { completion(.failure(EngineError(StopReason.overloaded))) }
        }
    }

    /// Work on a database outside of a session.
    final class DatabaseJob: Job {
        private let body: @Sendable () -> Void

        init(_ body: @escaping @Sendable () -> Void) { self.body = body }

        func runJob() { self.body() }
    }
}
