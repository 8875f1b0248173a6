import Dqlite
import Logging
import ServiceLifecycle
import Synchronization

/// The server of which each node of a test cluster is a copy: a database, and the work that runs beside it.
final class TestProgram: Sendable {
    private struct Worker: Service {
        let program: TestProgram
        let database: DqliteDatabase

        func run() async throws {
            do {
                try await self.program.work(self.database)
            } catch {
                if !Task.isCancelled { self.program.firstError.withLock { $0 = $0 ?? error } }
                throw error
            }
        }
    }

    private let migrations: DqliteMigrations
    private let configure: @Sendable (inout DqliteConfiguration) -> Void
    private let work: @Sendable (DqliteDatabase) async throws -> Void
    private let firstError = Mutex<(any Error)?>(nil)

    init(
        migrations: DqliteMigrations, configure: @escaping @Sendable (inout DqliteConfiguration) -> Void,
        work: @escaping @Sendable (DqliteDatabase) async throws -> Void
    ) {
        self.migrations = migrations
        self.configure = configure
        self.work = work
    }

    /// The first error of the work on a copy that was not killed, or `nil` if there is none.
    var failure: (any Error)? { self.firstError.withLock { $0 } }

    /// Returns a new database, and the group that runs it together with the work.
    ///
    /// - Parameter change: Changes the configuration of the node last.
    func makeCopy(
        on node: DqliteNodeConfiguration, change: (inout DqliteNodeConfiguration) -> Void, logger: Logger
    ) -> (database: DqliteDatabase, group: ServiceGroup) {
        var configuration = DqliteConfiguration()
        configuration.node = node
        self.configure(&configuration)
        change(&configuration.node)
        let database = DqliteDatabase("test", configuration: configuration, migrations: self.migrations, logger: logger)
        let services: [ServiceGroupConfiguration.ServiceConfiguration] = [
            .init(service: database),
            .init(service: Worker(program: self, database: database), successTerminationBehavior: .ignore),
        ]
        return (database, ServiceGroup(configuration: ServiceGroupConfiguration(services: services, logger: logger)))
    }
}
