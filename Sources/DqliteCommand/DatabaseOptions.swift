import ArgumentParser
import DqliteClient
import DqliteNode
import Logging

/// The options of commands that use a database of a running cluster.
struct DatabaseOptions: ParsableArguments {
    @OptionGroup var cluster: ClusterOptions

    @Argument(help: "The name of the database.")
    var name: String

    /// Opens a session with the leader for the duration of `body`.
    func withConnection<Value: Sendable>(_ body: (DqliteConnection) async throws -> Value) async throws -> Value {
        try await self.cluster.withConnection(to: self.name, body)
    }
}

/// The options of commands that contact a running cluster.
struct ClusterOptions: ParsableArguments {
    @Option(help: "Addresses of one or more nodes of the cluster, as HOST:PORT[,HOST:PORT…].")
    var members: [Addresses]

    /// Opens a session with the leader for the duration of `body`. Only a write creates the database.
    ///
    /// - Throws: ``DatabaseFailure`` instead of `DqliteError`, so that the program prints the node's message.
    func withConnection<Value: Sendable>(
        to database: String = "main", _ body: (DqliteConnection) async throws -> Value
    ) async throws -> Value {
        var logger = Logger(label: "dqlite") { StreamLogHandler.standardError(label: $0) }
        logger.logLevel = .notice
        let configuration = DqliteClientConfiguration(seeds: self.members.flatMap(\.list), database: database)
        do {
            return try await DqliteClient.withClient(configuration: configuration, logger: logger) { client in
                try await client.withConnection { try await body($0) }
            }
        } catch let error as DqliteError {
            throw DatabaseFailure(error: error)
        }
    }
}

/// A list of addresses.
struct Addresses: ExpressibleByArgument {
    var list: [DqliteAddress]

    init?(argument: String) {
        guard let list = SettingFormat.addresses.parse(argument) else { return nil }
        self.list = list
    }
}

/// The error of a client, with the messages that users of the command line need.
struct DatabaseFailure: Error, CustomStringConvertible {
    let error: DqliteError

    var description: String {
        let message = self.error.server?.message ?? self.error.message ?? "\(self.error.code)"
        return self.error.outcome == .unknown ? message + "; the changes may or may not be committed" : message
    }
}
