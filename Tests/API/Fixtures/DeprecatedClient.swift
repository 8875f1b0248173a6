// A program that was written for the first release.

import DqliteClient
import Logging

func client(logger: Logger) async throws {
    let address: DqliteServerAddress = .hostname("127.0.0.1", port: 9001)
    let seeds: [DqliteServerAddress] = [address, .unixDomainSocket(path: "/run/dqlite"), DqliteServerAddress("a:1")!]
    _ = DqliteClientConfiguration(seeds: seeds, database: "library")
    let _: DqliteServerAddress? = DqliteError(.notLeader, leaderHint: address).leaderHint
    let _: (String, DqliteBindings) -> DqliteQuery = DqliteQuery.init(unsafeSQL:bindings:)

    try await DqliteConnection.withConnection(to: address, database: "library", logger: logger) { connection in
        try await connection.withTransaction(.immediate, options: .defaults) { transaction in
            _ = try await transaction.execute("INSERT INTO book (title, year) VALUES (\("Earthsea"), \(1968))")
        }
        try await connection.withTransaction(file: #fileID, line: #line) { _ in }
        for try await row in try await connection.query("SELECT title, year FROM book") {
            _ = try row.decode((String, Int?).self)
            _ = try (Int8.decode(from: row[1]), Float.decode(from: row[1]), row.columns.names)
        }
        for server: DqliteServer in try await connection.cluster() {
            let _: String = server.address
            let _: DqliteServer.Role? = server.role
            let _: UInt32 = DqliteServer.Role.voter.rawValue
            _ = (server.role == .voter, server.role?.description, server.address == "127.0.0.1:9001")
            guard let member = DqliteServerAddress(server.address) else { continue }
            await (try DqliteConnection.connect(to: member, logger: logger)).close()
        }
    }

    var bindings = DqliteBindings()
    UInt16(1).encode(into: &bindings)
    Double(1).encode(into: &bindings)
}

struct Wrapper: DqliteQueryable {
    let base: any DqliteQueryable

    func query(
        _ query: DqliteQuery, options: DqliteCallOptions, file: String, line: Int
    ) async throws(DqliteError) -> DqliteRowSequence {
        try await self.base.query(query, options: options, file: file, line: line)
    }

    func execute(
        _ query: DqliteQuery, options: DqliteCallOptions, file: String, line: Int
    ) async throws(DqliteError) -> DqliteExecuteResult {
        try await self.base.execute(query, options: options, file: file, line: line)
    }
}
