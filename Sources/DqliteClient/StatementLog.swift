import DqliteLogging
import DqliteSQL
import Logging
import NIOCore

/// A statement that the log shows at the level `debug`, with the place where the program has called it.
struct LoggedStatement: Sendable {
    /// The number of bytes of the SQL that a line contains at most.
    private static let maximumSize = 1024

    let sql: String
    let file: String
    let line: Int

    /// Returns the SQL without its values.
    ///
    /// - Parameter isValid: Whether SQLite has certainly compiled it. If not, only its first keyword is safe, because a
    ///   stray quote can turn a value into any tokens.
    fileprivate func text(isValid: Bool) -> String {
        SQLText.withBytes(of: self.sql) { sql -> String in
            guard isValid else { return NormalizedSQL.verb(of: sql).map { $0 + " …" } ?? "…" }
            // The client does not know the schema, so any operand in double quotes could be a string.
            let bytes: [UInt8] = NormalizedSQL.bytes(of: sql) { _ in false }
            let text = String(decoding: bytes.prefix(Self.maximumSize), as: UTF8.self)
            if bytes.count > Self.maximumSize { return text + " …" }
            return SQLText.hasSeveralStatements(self.sql) ? text + "; …" : text
        }
    }
}

extension Logger {
    /// Returns `true` if a call has to log its statements. Each call asks, because a handler can change its level.
    @inline(__always)
    func showsStatements(_ options: DqliteCallOptions) -> Bool { !options.context.isLogged && self.logLevel <= .debug }

    /// Runs a call, and logs a line for each of its statements. `body` gets the options for the call's own parts.
    @inline(__always)
    func logging<Value, Failure: Error>(
        _ statements: @autoclosure () -> [LoggedStatement], in database: String, _ options: DqliteCallOptions,
        _ body: (DqliteCallOptions) async throws(Failure) -> Value
    ) async throws(Failure) -> Value {
        guard self.showsStatements(options) else { return try await body(options) }
        let statements: [LoggedStatement] = statements()
        let start = NIODeadline.now()
        let value: Value
        do throws(Failure) {
            value = try await body(options.unlogged)
        } catch {
            self.write(statements, in: database, after: NIODeadline.now() - start, error, hasRows: false)
            throw error
        }
        let time: TimeAmount = NIODeadline.now() - start
        if let rows = value as? DqliteRowSequence {
            // A query can still fail after its first rows.
            rows.onEnd { self.write(statements, in: database, after: time, $0, hasRows: true) }
        } else {
            self.write(statements, in: database, after: time, nil, hasRows: false)
        }
        return value
    }

    private func write(
        _ statements: [LoggedStatement], in database: String, after time: TimeAmount, _ error: (any Error)?,
        hasRows: Bool
    ) {
        let known = error as? DqliteError
        var metadata: Logger.Metadata = [
            "dqlite.database": "\(ExistingDatabaseURI.name(in: database))",
            "dqlite.microseconds": "\(time.nanoseconds / 1000)",
        ]
        if let error { metadata["error"] = "\(Telemetry.kind(of: error))" }
        if let server = known?.server { metadata["dqlite.result_code"] = "\(server.extendedResultCode)" }
        // Only a statement that has run can violate a constraint (SQLITE_CONSTRAINT).
        let hasRun: Bool = error == nil || hasRows || known?.server?.resultCode == 19
        let failed: Int? = known?.failedStatement
        let logger: Logger = self.escaping
        // If one statement of a batch has failed, the others have no effect.
        for (index, statement) in statements.enumerated() where statements.count == 1 || index == (failed ?? index) {
            let text: String = statement.text(isValid: hasRun && (error == nil || index == (failed ?? 0)))
            metadata["dqlite.statement"] = .stringConvertible(LogText(text))
            metadata["dqlite.caller"] = "\(statement.file):\(statement.line)"
            if statements.count > 1 { metadata["dqlite.batch"] = "\(index + 1)/\(statements.count)" }
            logger.debug(error == nil ? "A statement has run" : "A statement has failed", metadata: metadata)
        }
    }
}

extension DqliteBatch {
    var loggedStatements: [LoggedStatement] {
        self.elements.map { LoggedStatement(sql: $0.query.sql, file: $0.file, line: $0.line) }
    }
}
