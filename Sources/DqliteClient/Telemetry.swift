import CoreMetrics
import DqliteMembership
import Logging
import NIOCore
import Tracing

/// Creates a span and metrics for each call. Neither contains the values of parameters or rows.
///
/// Spans have the attributes `db.system.name`, `db.namespace`, `db.query.text`, `server.address`, and `server.port`. A
/// failure adds `error.type`, and can add `dqlite.outcome` and SQLite's code as `db.response.status_code`.
final class Telemetry: Sendable {
    enum Operation: String, CaseIterable {
        case query, execute, transaction
    }

    /// The number of characters of a statement that a span contains at most.
    private static let maximumTextLength = 2000

    /// The span of the innermost call.
    @TaskLocal private static var span: (any Span)?

    private let tracer: (any Tracer)?
    private let factory: any MetricsFactory
    private let metrics: [Operation: (calls: Counter, duration: CoreMetrics.Timer)]
    /// The time of each statement, under the name that OpenTelemetry's conventions give it.
    private let operationDuration: CoreMetrics.Timer

    /// Returns `nil` if the program has neither a tracer nor metrics, so that calls cost nothing extra.
    init?() {
        let (tracer, factory) = (InstrumentationSystem.tracer, MetricsSystem.factory)
        if tracer is NoOpTracer, factory is NOOPMetricsHandler { return nil }
        self.tracer = tracer is NoOpTracer ? nil : tracer
        self.factory = factory
        self.operationDuration = Timer(
            label: "db.client.operation.duration", dimensions: [("db.system.name", "sqlite")], factory: factory)
        self.metrics = Dictionary(
            uniqueKeysWithValues: Operation.allCases.map { operation in
                let dimensions = [("operation", operation.rawValue)]
                let calls = Counter(label: "dqlite_client_calls", dimensions: dimensions, factory: factory)
                let duration = Timer(label: "dqlite_client_call_duration", dimensions: dimensions, factory: factory)
                return (operation, (calls, duration))
            })
    }

    /// Runs a call.
    fileprivate func measure<Value, Failure: Error>(
        _ operation: Operation, sql: String?, in database: String, _ file: String, _ line: Int,
        _ body: () async throws(Failure) -> Value
    ) async throws(Failure) -> Value {
        let start = NIODeadline.now()
        let span: (any Span)? = self.tracer?.startSpan(
            "dqlite.\(operation.rawValue)", ofKind: .client, file: file, line: UInt(clamping: line))
        span?.updateAttributes { attributes in
            attributes["db.system.name"] = "sqlite"
            attributes["db.namespace"] = ExistingDatabaseURI.name(in: database)
            attributes["db.query.text"] = sql.map { String($0.prefix(Self.maximumTextLength)) }
        }
        defer {
            let nanoseconds = (NIODeadline.now() - start).nanoseconds
            self.metrics[operation]?.calls.increment()
            self.metrics[operation]?.duration.recordNanoseconds(nanoseconds)
            if operation != .transaction { self.operationDuration.recordNanoseconds(nanoseconds) }
        }
        let result = await ServiceContext.$current.bind(span?.context ?? .current) {
            await Self.$span.bind(span) { () -> Result<Value, Failure> in
                do throws(Failure) { return .success(try await body()) } catch { return .failure(error) }
            }
        }
        let now = DefaultTracerClock.now
        let end: @Sendable ((any Error)?) -> Void = { error in
            if let error { self.record(error, of: operation, in: span) }
            span?.end(at: now)
        }
        switch result {
        case .failure(let error): end(error)
        case .success(let value):
            // A query can still fail after its first rows.
            if operation == .query, let rows = value as? DqliteRowSequence { rows.onEnd(end) } else { end(nil) }
        }
        return try result.get()
    }

    /// Records that the current call sends a request to a node. After retries, the span names the last one.
    func willSend(to address: DqliteAddress) {
        guard self.tracer != nil else { return }
        Self.span?.updateAttributes { attributes in
            attributes["server.address"] = address.host ?? address.description
            attributes["server.port"] = address.port
        }
    }

    func countFailedJob(cause: String) {
        Counter(label: "dqlite_client_jobs_failed", dimensions: [("cause", cause)], factory: self.factory).increment()
    }

    /// Returns a name for an error. Its message can contain data.
    static func kind(of error: any Error) -> String {
        guard let error = error as? DqliteError else { return "other" }
        return error.isOverload ? "overload" : error.server?.resultCodeName ?? error.code.description
    }

    private func record(_ error: any Error, of operation: Operation, in span: (any Span)?) {
        let known = error as? DqliteError
        let kind: String = Self.kind(of: error)
        let dimensions = [("operation", operation.rawValue), ("error", kind)]
        Counter(label: "dqlite_client_calls_failed", dimensions: dimensions, factory: self.factory).increment()
        span?.setStatus(SpanStatus(code: .error))
        span?.updateAttributes { attributes in
            attributes["error.type"] = kind
            attributes["db.response.status_code"] = known?.server.map { "\($0.extendedResultCode)" }
            attributes["dqlite.outcome"] = known.map { "\($0.outcome)" }
        }
    }
}

extension Telemetry? {
    /// Runs a call in a span and logs its statement, unless it is a part of another call. `body` gets the options for
    /// its own parts.
    @inline(__always)
    func measure<Value, Failure: Error>(
        _ operation: Telemetry.Operation?, sql: String?, in database: String, _ logger: Logger,
        _ options: DqliteCallOptions, _ file: String, _ line: Int,
        _ body: (DqliteCallOptions) async throws(Failure) -> Value
    ) async throws(Failure) -> Value {
        guard operation != nil, let sql, logger.showsStatements(options) else {
            return try await self.trace(operation, sql: sql, in: database, options, file, line, body)
        }
        return try await logger.logging([LoggedStatement(sql: sql, file: file, line: line)], in: database, options) {
            options async throws(Failure) -> Value in
            try await self.trace(operation, sql: sql, in: database, options, file, line, body)
        }
    }

    @inline(__always)
    private func trace<Value, Failure: Error>(
        _ operation: Telemetry.Operation?, sql: String?, in database: String, _ options: DqliteCallOptions,
        _ file: String, _ line: Int, _ body: (DqliteCallOptions) async throws(Failure) -> Value
    ) async throws(Failure) -> Value {
        guard let telemetry = self, let operation, !options.context.isMeasured else { return try await body(options) }
        return try await telemetry.measure(operation, sql: sql, in: database, file, line) { () async throws(Failure) in
            try await body(options.measured)
        }
    }
}
