import CoreMetrics
import NIOCore
import Tracing

/// Creates a span and metrics for each call. Neither contains the values of parameters or rows.
final class Telemetry: Sendable {
    enum Operation: String, CaseIterable {
        case query, execute, transaction
    }

    /// The number of characters of a statement that a span contains at most.
    private static let maximumTextLength = 2000

    private let tracer: (any Tracer)?
    private let factory: any MetricsFactory
    private let metrics: [Operation: (calls: Counter, duration: CoreMetrics.Timer)]

    /// Returns `nil` if the program has neither a tracer nor metrics, so that calls cost nothing extra.
    init?() {
        let (tracer, factory) = (InstrumentationSystem.tracer, MetricsSystem.factory)
        if tracer is NoOpTracer, factory is NOOPMetricsHandler { return nil }
        (self.tracer, self.factory) = (tracer is NoOpTracer ? nil : tracer, factory)
        self.metrics = Dictionary(
            uniqueKeysWithValues: Operation.allCases.map { operation in
                let dimensions = [("operation", operation.rawValue)]
                let calls = Counter(label: "dqlite_client_calls", dimensions: dimensions, factory: factory)
                let duration = Timer(label: "dqlite_client_call_duration", dimensions: dimensions, factory: factory)
                return (operation, (calls, duration))
            })
    }

    /// Runs a call.
    func measure<Value, Failure: Error>(
        _ operation: Operation, sql: String?, in database: String, _ file: String, _ line: Int,
        _ body: () async throws(Failure) -> Value
    ) async throws(Failure) -> Value {
        let start = NIODeadline.now()
        let span: (any Span)? = self.tracer?.startSpan(
            "dqlite.\(operation.rawValue)", ofKind: .client, file: file, line: UInt(clamping: line))
        span?.updateAttributes { attributes in
            attributes["db.system.name"] = "sqlite"
            attributes["db.namespace"] = database
            attributes["db.query.text"] = sql.map { String($0.prefix(Self.maximumTextLength)) }
        }
        defer {
            self.metrics[operation]?.calls.increment()
            self.metrics[operation]?.duration.recordNanoseconds((NIODeadline.now() - start).nanoseconds)
        }
        let result = await ServiceContext.$current.withValue(span?.context ?? .current) {
            () -> Result<Value, Failure> in
            do throws(Failure) { return .success(try await body()) } catch { return .failure(error) }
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

    /// Records only the kind of an error, because messages can contain data.
    private func record(_ error: any Error, of operation: Operation, in span: (any Span)?) {
        let known = error as? DqliteError
        let kind = known.map { $0.server?.resultCodeName ?? $0.code.description } ?? "other"
        let dimensions = [("operation", operation.rawValue), ("error", kind)]
        Counter(label: "dqlite_client_calls_failed", dimensions: dimensions, factory: self.factory).increment()
        span?.setStatus(SpanStatus(code: .error))
        span?.updateAttributes { attributes in
            attributes["error.type"] = kind
            attributes["dqlite.outcome"] = known.map { "\($0.outcome)" }
        }
    }
}
