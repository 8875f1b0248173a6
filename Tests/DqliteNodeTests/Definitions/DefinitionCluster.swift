import DqliteClient
import DqliteNode
import DqliteTesting
import Logging
import Testing

/// Three versions of a function and of a collation, with different results. Version 3 ignores an accent, but not case.
enum SampleDefinitions {
    static func fold(_ text: String, version: Int) -> String {
        version == 1 ? text.lowercased() : version == 2 ? text.uppercased() : text.replacing("é", with: "e")
    }

    static func key(_ text: String, version: Int) -> String {
        version == 2 ? String(text.lowercased().reversed()) : Self.fold(text, version: version)
    }

    static func fold(_ version: Int) -> DqliteFunction {
        DqliteFunction("fold", version: version, isDeterministic: true) { (text: String) in
            Self.fold(text, version: version)
        }
    }

    static func sorted(_ version: Int) -> DqliteCollation {
        DqliteCollation("sorted", version: version) { Self.key($0, version: version) }
    }

    static let squares = DqliteFunction.aggregate("squares", initial: 0) { (sum: inout Int, value: Int) in
        sum += value * value
    } result: {
        $0
    }

    /// Gives a node one version of everything, or nothing.
    static func configure(_ configuration: inout DqliteNodeConfiguration, _ version: Int?) {
        configuration.functions = version.map { [Self.fold($0), Self.squares] } ?? []
        configuration.collations = version.map { [Self.sorted($0)] } ?? []
    }

    /// Runs `body` with a single node that has one version of everything, or nothing.
    static func withNode(version: Int? = 1, _ body: (DqliteTestCluster) async throws -> Void) async throws {
        try await DqliteTestCluster.with(nodes: 1, configure: { Self.configure(&$0, version) }, body)
    }

    /// Each of the three tables has 200 rows, and an index that needs the function, the collation, or neither.
    static let schema = """
        CREATE TABLE folded (name TEXT);
        CREATE UNIQUE INDEX folded_name ON folded (fold(name));
        CREATE TABLE collated (name TEXT COLLATE sorted PRIMARY KEY) WITHOUT ROWID;
        CREATE TABLE plain (name TEXT UNIQUE);
        WITH RECURSIVE c (x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c LIMIT 200)
        INSERT INTO plain SELECT 'Ärger ' || x FROM c;
        INSERT INTO folded SELECT name FROM plain;
        INSERT INTO collated SELECT name FROM plain
        """
}

extension DqliteTestCluster {
    static var quiet: Logger { Logger(label: "test") { _ in SwiftLogNoOpLogHandler() } }

    /// Runs `body` with a new client, which knows the current addresses.
    func withClient<Value: Sendable>(
        of database: String = "test", logger: Logger = DqliteTestCluster.quiet,
        _ body: (DqliteClient) async throws -> Value
    ) async throws -> Value {
        var configuration = DqliteClientConfiguration(seeds: self.addresses, database: database)
        configuration.callTimeout = .seconds(60)
        return try await DqliteClient.withClient(configuration: configuration, logger: logger) {
            try await body($0)
        }
    }

    /// Restarts a node with a version of the ``SampleDefinitions``.
    func restart(_ id: UInt64, version: Int?, _ change: (inout DqliteNodeConfiguration) -> Void = { _ in }) async throws
    {
        await self.stop(id)
        try await self.start(id) { configuration in
            SampleDefinitions.configure(&configuration, version)
            change(&configuration)
        }
    }

    /// Returns a status to which all members have contributed.
    func status() async throws -> DqliteClusterStatus {
        let status = try await DqliteCluster(members: self.addresses, logger: Self.quiet).status()
        try #require(status.members.allSatisfy { $0.version != nil })
        return status
    }
}

extension DqliteQueryable {
    /// Runs SQL, and returns the node's error, or an empty text if there is none.
    func failure(of sql: String) async throws -> String {
        do {
            try await self.execute(DqliteQuery(unsafeSQL: sql))
            return ""
        } catch {
            return try #require(error.server?.message, "\(error)")
        }
    }

    /// Returns the first column of a result as text.
    func texts(_ sql: String) async throws -> [String] {
        try await self.values(DqliteQuery(unsafeSQL: sql), as: DqliteValue.self).collect().map { value in
            switch value {
            case .null: "NULL"
            case .integer(let number): "\(number)"
            case .real(let number): "\(number)"
            case .text(let text): text
            case .blob: "BLOB"
            }
        }
    }
}
