// The names of the first release must not take the place of current ones, and must not make them ambiguous.

import Dqlite
import DqliteProtocol
import DqliteWire

struct Title: DqliteEncodable {
    func encode(into bindings: inout DqliteBindings) { bindings.append(.null) }
}

func current(server: DqliteServer, configuration: inout DqliteNodeConfiguration, error: DqliteError) {
    configuration.id = 1
    if let id = configuration.id, let host = server.address.host { _ = (id, host) }
    _ = (configuration.id == 1, server.address.port == 9001, server.address.port ?? 0, server.address.host == "a")
    _ = (server.role == .voter, server.role.rawValue, "\(server.address) \(server.role)", error.outcome)
    _ = ([server].map(\.address), [server].map(\.role), ["a:1"].compactMap(DqliteAddress.init))
    let _: DqliteRole? = server.role
    _ = DqliteQuery(unsafeSQL: "SELECT 1", bindings: DqliteBindings())
}

func transactions(client: DqliteClient, any: any DqliteQueryable, some: some DqliteQueryable) async throws {
    try await client.withTransaction { try await $0.execute("DELETE FROM book") }
    try await any.write(repeatable: true, timeout: .seconds(1)) { _ in }
    try await any.read(repeatable: true) { _ in }
    try await any.withOptimisticTransaction(repeatable: false) { _, _ in }
    try await any.withTransaction(.deferred, options: .defaults) { _ in }
    try await any.withTransaction(.deferred, repeatable: false, options: .defaults, file: "", line: 1) { _ in }
    try await some.withTransaction(.deferred, repeatable: false, options: .defaults, file: "", line: 1) { _ in }
}

// A program's own `write` and `read` win over those of the library.
struct Own {}

extension DqliteQueryable {
    func write<Value>(_ body: (DqliteTransaction) async throws -> Value) async throws -> Own { Own() }
}

extension DqliteDatabase {
    func read<Value>(label: String = "", _ body: (DqliteTransaction) async throws -> Value) async throws -> Own {
        Own()
    }
}

func ownNames(client: DqliteClient, database: DqliteDatabase, any: any DqliteQueryable) async throws {
    let results = try await (
        client.write { _ in 1 }, database.write { _ in 1 }, any.write { _ in 1 }, database.read { _ in 1 }
    )
    let _: (Own, Own, Own, Own) = results
    let run = database.run
    try await run()
}
