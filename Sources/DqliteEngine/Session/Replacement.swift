internal import CDqliteSQLite
internal import DqliteProtocol
internal import DqliteWire

/// The new content of a whole database.
enum Replacement {
    case nothing
    /// A checked file with pages of the right size.
    case file(String, replacesContent: Bool, PlainDatabase.Interruption, DefinitionRecord)

    /// The text that operators see instead of SQL.
    var text: String { if case .nothing = self { "-- deletion of the database" } else { "-- import of a file" } }
}

extension StatementRunner {
    /// Replaces the content of the database. Call this only in the lane, with the write lock.
    func replaceContent(of connection: Connection, with replacement: Replacement) throws(EngineError) {
        self.assertMayWrite()
        guard case .file(let path, let replacesContent, let interruption, let record) = replacement else {
            return try connection.deleteContent(schemaVersion: self.database.parts.configuration.newSchemaVersion())
        }
        // Only an empty database has a single page.
        if !replacesContent, try self.pageCount(of: connection) > 1 { throw .exists(self.database.name) }
        let source = try PlainDatabase(path, options: "mode=ro&immutable=1", interruption: interruption)
        defer { withExtendedLifetime(source) {} }
        let result = connection.running {
            guard let backup = sqlite3_backup_init(connection.handle, "main", source.handle, "main") else {
                return sqlite3_extended_errcode(connection.handle)
            }
            defer { sqlite3_backup_finish(backup) }
            var result = SQLITE_OK
            while result == SQLITE_OK {
                result =
                    self.stopFlag.isSet || interruption.isRequested
                    ? SQLITE_INTERRUPT : sqlite3_backup_step(backup, 256)
            }
            return result
        }
        guard result == SQLITE_DONE else { throw self.failure(ResultCode(result)) }
        connection.definitions?.replaceRecord(with: record)
    }

    private func pageCount(of connection: Connection) throws(EngineError) -> Int {
        var statement: OpaquePointer?
        defer { sqlite3_finalize(statement) }
        let result = connection.running {
            let prepared = sqlite3_prepare_v2(connection.handle, "PRAGMA page_count", -1, &statement, nil)
            return prepared == SQLITE_OK ? sqlite3_step(statement) : prepared
        }
        guard result == SQLITE_ROW else { throw self.failure(ResultCode(result)) }
        return Int(sqlite3_column_int64(statement, 0))
    }
}

extension EngineError {
    /// The error for an import that would overwrite a database.
    package static func exists(_ name: String) -> EngineError {
        EngineError(
            code: UInt64(SQLITE_CONSTRAINT),
            message:
                "the database \(name.debugDescription) already exists; use another name, or replace it (--replace)",
            outcome: .notCommitted)
    }
}

/// Receives the result of replacing the content of a database.
final class ReplacementSink: ResponseSink {
    private let completion: @Sendable (Result<Void, EngineError>) -> Void

    init(_ completion: @escaping @Sendable (Result<Void, EngineError>) -> Void) { self.completion = completion }

    func result(_: ResultResponse) { self.completion(.success(())) }
    func failure(_ error: EngineError) { self.completion(.failure(error)) }

    // The engine never calls the following methods for ExecSQL.
    func statement(_: StatementResponse) {}
    func empty() {}
    var partLimit: Int { 0 }
    func write(atLeast _: Int, _: (UnsafeMutableRawBufferPointer) -> Int) {}
    func discardPart() {}
    func endPart(more _: Bool) -> Bool { false }
    func blocked(bytesNeeded _: Int) {}
}

/// A request that the engine itself sends, in the protobuf encoding.
struct EncodedRequest: RequestBytes {
    private let bytes: [UInt8]

    init(_ message: ExecSQLRequest) { self.bytes = message.protobufBytes() }

    func withUnsafeBytes<Result>(_ body: (UnsafeRawBufferPointer) -> Result) -> Result {
        self.bytes.withUnsafeBytes(body)
    }
}
