import ArgumentParser
import DqliteClient
import DqliteNode
import DqliteTransport
import Logging
import NIOCore
import NIOPosix

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// The options of commands that always contact a running cluster.
typealias ClusterOptions = ClusterFlags<RequiredMembers>

/// Says whether a command needs a running cluster.
protocol MembersOption: Sendable {
    /// This is `nil` if it depends on other flags. The command then calls ``ClusterFlags/findMembers(isRequired:)``.
    static var isRequired: Bool? { get }
}

enum RequiredMembers: MembersOption {
    static var isRequired: Bool? { true }
}

/// The declaration for commands that can use a data directory instead of a cluster.
enum OptionalMembers: MembersOption {
    static var isRequired: Bool? { false }
}

enum UndecidedMembers: MembersOption {
    static var isRequired: Bool? { nil }
}

/// The flags with which a command reaches a running cluster.
struct ClusterFlags<Members: MembersOption>: ParsableArguments {
    @Option(help: "Addresses of one or more nodes of a running cluster, as HOST:PORT[,HOST:PORT…].")
    var members: [Addresses] = []

    @Option(
        help: "A node's settings file, for the addresses and the certificates (or DQLITE_SETTINGS_FILE).",
        completion: .file())
    var settingsFile: String?

    @OptionGroup(title: "TLS (or DQLITE_TLS_CERTIFICATE and so on)") var tls: SettingFlags<TLSSettings>

    private var file = CommandSettings()
    /// Whether a flag names the cluster, and not only the environment.
    private var isNamed = false
    /// The client of a node in this process that takes the place of the cluster, or `nil` if there is none.
    var ownClient: DqliteClient?

    private enum CodingKeys: CodingKey { case members, settingsFile, tls }

    init() {}

    mutating func validate() throws {
        if let isRequired = Members.isRequired { try self.findMembers(isRequired: isRequired) }
    }

    /// Reads the settings file, and takes the members from it unless a flag names them.
    mutating func findMembers(isRequired: Bool) throws {
        self.isNamed = !self.members.isEmpty || self.settingsFile != nil
        let path = CommandSettings.path(flag: self.settingsFile)
        let needsFile = self.settingsFile != nil || (isRequired && self.members.isEmpty)
        do { if let path { self.file = try CommandSettings(file: path) } } catch {
            // The variable may be meant for a node, whose file this user cannot read.
            if needsFile { throw ValidationError(Terminal.safe("\(error)")) }
            StandardStreams.report(Terminal.safe("Warning: ignoring \(CommandSettings.variable): \(error)"))
        }
        if self.members.isEmpty { self.members = self.file.addresses.map { Addresses(list: [$0]) } }
        guard self.members.isEmpty, needsFile else { return }
        if path == nil, NodeCommand.environment["DQLITE_MEMBERS"] != nil {
            throw ValidationError("Commands ignore DQLITE_MEMBERS in the environment; add --members or --settings-file")
        }
        throw ValidationError(
            path.map { "\(Terminal.safe($0)) names no address of a node; add --members" }
                ?? "Missing expected argument '--members <members>', or '--settings-file <settings-file>'")
    }

    /// Returns `true` if the user has chosen either the cluster or a data directory.
    func isAlternative(to directory: String?) -> Bool { directory == nil ? !self.members.isEmpty : !self.isNamed }

    /// Returns the certificates, or `nil` if there are none.
    func certificates() throws -> DqliteTLSConfiguration? { try self.tls.configuration(file: self.file) }

    /// Returns the settings for connections to the cluster.
    func connection() throws -> DqliteConnectionConfiguration {
        var configuration = DqliteConnectionConfiguration()
        configuration.tls = try self.certificates()?.knowing(seeds: self.members.flatMap(\.list))
        return configuration
    }

    /// Opens a session with the leader for the duration of `body`.
    func withConnection<Value: Sendable>(
        to database: String = "main", _ body: (DqliteConnection) async throws -> Value
    ) async throws -> Value {
        if let client = self.ownClient {
            return try await client.withConnection { try await body(try await $0.openSession(database: database)) }
        }
        return try await self.withClient(of: database) { try await $0.withConnection { try await body($0) } }
    }

    /// Runs a client for the duration of `body`. Only a write creates the database.
    ///
    /// - Throws: ``DatabaseFailure`` instead of `DqliteError`, so that the program prints the node's message.
    func withClient<Value: Sendable>(
        of database: String, _ body: (DqliteClient) async throws -> Value
    ) async throws -> Value {
        var logger = Logger(label: "dqlite") { StreamLogHandler.standardError(label: $0) }
        logger.logLevel = .notice
        var configuration = DqliteClientConfiguration(seeds: self.members.flatMap(\.list), database: database)
        let connection = try self.connection()
        configuration.connection = connection
        do {
            return try await DqliteClient.withClient(configuration: configuration, logger: logger) {
                try await body($0)
            }
        } catch let error as DqliteError {
            guard error.code == .noLeader else { throw DatabaseFailure(error: error) }
            let causes = await withTaskGroup(of: String.self) { group in
                for seed in Set(configuration.seeds) { group.addTask { await seed.diagnosis(connection) } }
                return await group.reduce(into: [String]()) { $0.append($1) }
            }
            throw DatabaseFailure(error: error, causes: causes.sorted())
        }
    }
}

extension DqliteAddress {
    /// Asks the node at this address for the leader, on a new connection.
    func askForLeader(_ configuration: DqliteConnectionConfiguration) async -> Result<DqliteServer?, DqliteError> {
        var configuration = configuration
        configuration.connectTimeout = .seconds(2)
        configuration.callTimeout = .seconds(2)
        let logger = Logger(label: "dqlite") { _ in SwiftLogNoOpLogHandler() }
        var connection: DqliteConnection?
        let result: Result<DqliteServer?, DqliteError>
        do throws(DqliteError) {
            connection = try await DqliteConnection.connect(to: self, configuration: configuration, logger: logger)
            result = .success(try await connection?.leader())
        } catch {
            result = .failure(error)
        }
        await connection?.close()
        return result
    }

    /// Describes why the node at this address has not led a client to the leader.
    fileprivate func diagnosis(_ configuration: DqliteConnectionConfiguration) async -> String {
        switch await self.askForLeader(configuration) {
        case .success(let leader?):
            var problem = ""
            if case .failure(let error) = await leader.address.askForLeader(configuration) {
                problem = error.securityProblem.map { ": " + $0 } ?? ""
            }
            return "\(self) says that the leader is \(leader.address)" + problem
        case .success(nil): return "\(self) knows no leader"
        case .failure(let error) where error.securityProblem != nil: return "\(self): \(error.securityProblem ?? "")"
        case .failure(let error) where error.code == .connectionClosed:
            var older = configuration
            older.encoding = .dqlite
            guard case .success = await self.askForLeader(older) else { return "\(self) closes the connection" }
            return "\(self) is a node of C dqlite, which this command does not support; see \"Move from C dqlite\" in "
                + "docs/upgrading.md"
        case .failure(let error) where error.code == .connectFailed:
            if self.description.contains("://") { return "\(self) is a URL; write only HOST:PORT" }
            let reason = error.underlyingError?.connectionProblem
            return "\(self) accepts no connection" + (reason.map { ": " + $0 } ?? "")
        case .failure: return "\(self) does not respond"
        }
    }
}

/// A list of addresses.
struct Addresses: ExpressibleByArgument {
    var list: [DqliteAddress]

    init(list: [DqliteAddress]) { self.list = list }

    init?(argument: String) {
        guard let list = SettingFormat.addresses.parse(argument) else { return nil }
        self.list = list
    }
}

/// The error of a client, with the messages that users of the command line need.
struct DatabaseFailure: Error, CustomStringConvertible {
    /// Runs `body` a second time if the leader has rejected it, for example because it has just found damage in the
    /// database. A new session waits until some leader can serve that database.
    static func repeatingOnce(if mayRepeat: () async -> Bool = { true }, _ body: () async throws -> Void) async throws {
        do {
            try await body()
        } catch {
            guard let cause = (error as? Self)?.error ?? (error as? ScriptFailure)?.cause,
                cause.code == .notLeader || cause.code == .leadershipLost, cause.canBeRetried, await mayRepeat()
            else { throw error }
            try await body()
        }
    }

    let error: DqliteError
    /// The state of each node, if no leader was found.
    var causes: [String] = []

    /// The description without the outcome.
    var message: String {
        var message = Terminal.safe(self.error.server?.message ?? self.error.message ?? "\(self.error.code)")
        for cause in self.causes { message += "\n  " + Terminal.safe(cause) }
        return message
    }

    var description: String {
        self.message + (self.error.outcome == .unknown ? "; the changes may or may not be committed" : "")
    }
}
