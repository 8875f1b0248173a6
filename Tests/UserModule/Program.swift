// A program as users write it. scripts/test-user-module compiles it outside of the package, with their settings.

import Dqlite
import DqliteClient
import DqliteTesting
import Foundation
import InMemoryTracing
import Synchronization
import Tracing

package nonisolated enum Color: String, Codable, DqliteCodable { case red, green }

nonisolated let counts = Mutex((passed: 0, failed: 0))

nonisolated func expect(_ condition: Bool, file: String = #fileID, line: Int = #line) {
    counts.withLock { if condition { $0.passed += 1 } else { $0.failed += 1 } }
    if !condition { print("\(file):\(line): error: the expectation has failed") }
}

@main struct Program {
    @MainActor static func main() async throws {
        try await self.run()
        // With a tracer, each call passes through further functions.
        InstrumentationSystem.bootstrap(InMemoryTracer())
        try await self.run()
        let (passed, failed) = counts.withLock { $0 }
        print("\(passed) passed, \(failed) failed")
        exit(failed == 0 ? 0 : 1)
    }

    @MainActor static func run() async throws {
        try await DqliteTestCluster.withDatabases(nodes: 2, migrations: Migrations.all) { cluster in
            MainActor.preconditionIsolated()
            let shop = Shop()
            // One of the two is a follower.
            for database in [try cluster.database(1), try cluster.database(2)] {
                try await catchErrors(of: database.client)
                try await shop.use(database)
                try await shop.use(database.reading(.local))
                try await shop.use(Wrapper(base: database))
                try await shop.useSessions(of: database.client)
                try await self.useOnMainActor(database)
            }
            try await shop.connect(to: cluster.addresses)
        }
        try await Shop().startCluster()
    }

    @MainActor static func useOnMainActor(_ database: DqliteDatabase) async throws {
        try await database.write { transaction in
            MainActor.preconditionIsolated()
            try await transaction.sellItem(id: 1)
            MainActor.preconditionIsolated()
        }
        let names = database.observe { @MainActor snapshot in
            defer { MainActor.preconditionIsolated() }
            return try await snapshot.itemName(id: 1)
        }
        for try await name in names {
            MainActor.preconditionIsolated()
            return expect(name == "lamp")
        }
        expect(false)
    }
}
