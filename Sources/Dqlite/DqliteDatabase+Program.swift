import DqliteNode
import ServiceLifecycle
import Synchronization

/// The start and the end of a program that contains a database.
extension DqliteDatabase {
    /// Prepares the process for a node. Call this first in `main`, before anything creates a logger or uses SQLite.
    ///
    /// It changes settings of the whole process, which a library must not do unasked:
    /// - All loggers get the handler of `DqliteLogOutput`, so that a stalled reader of the log cannot stop the node.
    /// - SQLite gets a memory limit, so that one statement cannot use all memory.
    /// - The process may open as many files as the system permits.
    /// - It ignores SIGPIPE, and SIGHUP, which hooks send after they have renewed a certificate.
    ///
    /// Only the first call has an effect.
    ///
    /// - Parameters:
    ///   - configuration: The configuration of the database, for its `maximumSQLMemory`. The default reads the
    ///     environment, so pass your configuration if you set that limit in Swift or with `.file(_:)`.
    ///   - installsLogHandler: Pass `false` if the program bootstraps swift-log itself, because a process can do that
    ///     only once. Its handler must never block.
    public static func prepareProcess(
        for configuration: DqliteConfiguration = .environment(), installsLogHandler: Bool = true
    ) {
        DqliteNode.prepareProcess(for: configuration.node, installsLogHandler: installsLogHandler)
    }

    /// Runs the database for as long as `body` runs, and then shuts it down gracefully.
    ///
    /// ```swift
    /// try await database.run { try await server.run() }
    /// ```
    /// `body` begins when the database is ready, and is canceled if the database fails. This function handles no
    /// signals, so let the server in `body` return at SIGTERM.
    ///
    /// - Throws: The error of `body`, or that of ``run()``.
    @_disfavoredOverload @discardableResult
    public func run<Value: Sendable>(_ body: @escaping @Sendable () async throws -> Value) async throws -> Value {
        let end = Mutex<Value?>(nil)
        let work = ClosureService {
            try await self.waitUntilReady()
            let value = try await body()
            end.withLock { $0 = value }
        }
        let services: [ServiceGroupConfiguration.ServiceConfiguration] = [
            .init(service: self),
            .init(
                service: work, successTerminationBehavior: .gracefullyShutdownGroup,
                failureTerminationBehavior: .gracefullyShutdownGroup),
        ]
        try await ServiceGroup(configuration: .init(services: services, logger: self.logger)).run()
        guard let value = end.withLock({ $0 }) else { throw CancellationError() }
        return value
    }
}
