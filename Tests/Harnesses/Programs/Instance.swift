package import Dqlite

/// A database in a node's process, or a remote client, on which programs run.
package struct Instance: Sendable {
    let name: String
    let client: DqliteClient
    /// The database of the client, or `nil` if the client is remote.
    let database: DqliteDatabase?
    let encoding: DqliteConnectionConfiguration.Encoding

    package init(_ name: String, _ database: DqliteDatabase) {
        (self.name, self.client, self.database, self.encoding) = (name, database.client, database, .protobuf)
    }

    package init(_ name: String, _ client: DqliteClient, encoding: DqliteConnectionConfiguration.Encoding) {
        (self.name, self.client, self.database, self.encoding) = (name, client, nil, encoding)
    }

    var source: any DqliteQueryable { self.database ?? self.client }

    package var withLocalReads: Instance {
        let name = self.name + " with local reads"
        if let database { return Instance(name, database.reading(.local)) }
        return Instance(name, self.client.reading(.local), encoding: self.encoding)
    }

    /// Returns the same instance for another database, which then has the tables.
    package func open(_ name: String) async throws -> Instance {
        if let database {
            return Instance(self.name, try await database.database(named: name, migrations: Schema.migrations))
        }
        let client = try await self.client.database(named: name, migrations: Schema.migrations)
        return Instance(self.name, client, encoding: self.encoding)
    }

    func observe(_ query: DqliteQuery) -> DqliteObservation<[DqliteRow]> {
        self.database?.observe(query) ?? self.client.observe(query)
    }

    func observe(computing query: @escaping @Sendable () async throws -> DqliteQuery) -> DqliteObservation<[DqliteRow]>
    {
        let body: @Sendable (DqliteSnapshot) async throws -> [DqliteRow] = { try await $0.query(query()).collect() }
        return self.database?.observe(body) ?? self.client.observe(body)
    }
}
