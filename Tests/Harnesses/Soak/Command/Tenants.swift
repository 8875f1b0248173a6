import DqliteClient
import DqliteProtocol
import NodeProcess
import TestSupport

/// Creates databases with ever new names, and deletes as many.
struct Tenants {
    /// A database, whose rows contain its name.
    struct Tenant: Sendable {
        let name: String
        let rows: Int

        /// SQL that gives a database the rows of this tenant, whatever rows it had.
        fileprivate var creation: String {
            """
            CREATE TABLE IF NOT EXISTS note (id INTEGER PRIMARY KEY, owner TEXT NOT NULL, padding BLOB NOT NULL);
            \(TenantDefinitions.index(on: "note"));
            WITH n (id) AS (SELECT 1 UNION ALL SELECT id + 1 FROM n WHERE id < \(self.rows))
            INSERT OR REPLACE INTO note SELECT id, '\(self.name)', zeroblob(3000) FROM n
            """
        }

        static let query = "SELECT id || ' ' || owner || ' ' || (padding = zeroblob(3000)) FROM note ORDER BY id"

        /// Checks the result of ``query``.
        func check(_ result: [String]) throws {
            guard result != (1...self.rows).map({ "\($0) \(self.name) 1" }) else { return }
            throw HarnessFailure("\(self.name) should have \(self.rows) rows of its own, but has \(result)")
        }
    }

    private static let count = 16
    /// The number of tenants that come without a pause. The leader keeps the 128 databases that a connection has used
    /// last open, even deleted ones, so its figures rise until there were more.
    private static let warmUp = 160

    let client: DqliteClient
    let run: SoakRun

    /// Replaces a random tenant twice a second until `end`, and returns the remaining ones.
    ///
    /// Most tenants are deleted before their first checkpoint, and some live long enough to get a file.
    func turnOver(until end: ContinuousClock.Instant) async throws -> [Tenant] {
        var random = self.run.random(for: "tenants")
        var tenants: [Tenant] = []
        var number = 0
        while case let start = ContinuousClock.now, start < end {
            if tenants.count == Self.count { try await self.delete(tenants.remove(at: random.below(Self.count))) }
            number += 1
            var tenant = Tenant(name: "tenant-\(number)", rows: 1 + random.below(8))
            // A quarter of the tenants is imported, and half of these replace a database that exists.
            if number % 8 != 1 { try await self.create(tenant) }
            if number % 4 == 1 {
                // Above 1 MiB, the leader replicates a transaction in parts.
                tenant = Tenant(name: tenant.name, rows: 1 + random.below(400))
                try await self.importFile(of: tenant)
            }
            if number % 4 == 2 { try await self.reindex(tenant) }
            try await self.check(tenant)
            tenants.append(tenant)
            self.run.tally.record(.tenant)
            if number > Self.warmUp { try await Task.sleep(until: start + .milliseconds(500)) }
        }
        return tenants
    }

    private func create(_ tenant: Tenant) async throws {
        try await self.run.tally.retrying {
            _ = try await self.client.database(named: tenant.name).execute(DqliteQuery(unsafeSQL: tenant.creation))
        }
    }

    /// Takes the steps with which a database adopts new definitions. Its connection loads the extension again for them.
    private func reindex(_ tenant: Tenant) async throws {
        try await self.run.tally.retrying {
            try await self.client.database(named: tenant.name).withTransaction {
                _ = try await $0.execute("PRAGMA defer_reindex; REINDEX")
            }
        }
    }

    private func importFile(of tenant: Tenant) async throws {
        try await self.run.importDatabase(named: tenant.name, createdBy: tenant.creation, with: self.client)
        self.run.tally.record(.imported)
    }

    /// Reads a tenant with a live query, so that a follower opens it too.
    private func check(_ tenant: Tenant) async throws {
        let rows = try await self.run.tally.retrying {
            var results = try await self.client.database(named: tenant.name).observe {
                try await $0.values(DqliteQuery(unsafeSQL: Tenant.query), as: String.self).collect()
            }.makeAsyncIterator()
            return try await results.next()
        }
        try Task.checkCancellation()
        try tenant.check(rows ?? [])
    }

    private func delete(_ tenant: Tenant) async throws {
        try await self.check(tenant)
        var attempts = 0
        try await self.run.tally.retrying {
            attempts += 1
            do {
                try await self.client.deleteDatabase(named: tenant.name)
            } catch let error as DqliteError where error.server?.extendedResultCode == FailureCode.databaseNotFound {
                // An earlier attempt may have succeeded.
                if attempts == 1 { throw error }
            }
        }
    }
}
