import Dqlite
import DqliteProtocol
import DqliteTesting
import DqliteWire
import TestTraits
import Testing

/// Tests that the names of the first release do what they did there. scripts/check-api tests that its programs compile.
@Suite(.exclusive, .timeLimit(.minutes(2)))
struct DeprecatedTests {
    @available(*, deprecated)
    @Test func addressesHaveAHostAndAPort() {
        var address = NodeAddress(host: "::1", port: 1)
        #expect(address.description == "[::1]:1")
        address.host = "node"
        address.port += 9000
        #expect(address == DqliteServerAddress.hostname("node", port: 9001))
        let parts: (String, Int) = (address.host, address.port)
        #expect(parts == ("node", 9001))
    }

    @available(*, deprecated)
    @Test func serversHaveAStringAndAnOptionalRole() {
        let server = DqliteServer(id: 1, address: .hostname("node"), role: DqliteNodeConfiguration.Role.standby)
        let address: String = server.address
        let role = server.role?.description
        let numbers: [UInt32] = [DqliteServer.Role.voter, .standby, .spare].map { $0.rawValue }
        #expect(address == "node:9001")
        #expect(role == "standby")
        #expect(numbers == [0, 1, 2])
        #expect(DqliteServerAddress(server.address) == .hostname("node", port: 9001))
    }

    @available(*, deprecated)
    @Test func transactionRunsAnArrayOfStatements() async throws {
        try await DqliteTestCluster.with(nodes: 1, migrations: Copies.migrations) { _, database in
            let results = try await database.write {
                try await $0.execute(["DELETE FROM event", "DELETE FROM account"])
            }
            #expect(results.map(\.changes) == [0, 2])
        }
    }

    @available(*, deprecated)
    @Test func settingsForward() {
        var configuration = DqliteNodeConfiguration(address: .hostname("node"), dataDirectory: "data")
        configuration.id += 1
        configuration.limits.partialRequestBytes = 4096
        configuration.allowsUntestedSQLite = true
        #expect(configuration.id == .some(2))
        #expect(configuration.limits.requestBytes == 4096)
        #expect(configuration.limits.partialRequestBytes == 4096)
        #expect(configuration.allowsUntestedSQLite)
        #expect(DqliteNodeError.Code.configurationExists.description == "configurationExists")
    }

    @available(*, deprecated)
    @Test func initializersAreFunctions() {
        let query = DqliteQuery.init(unsafeSQL:bindings:)
        let identity = NodeIdentity.init(checksum:nodeID:address:)
        #expect(query("SELECT ?", DqliteBindings([1])).bindings.values == [1])
        #expect(identity(1, 2, "a:1") == NodeIdentity(checksum: 1, nodeID: 2, promise: 0, address: "a:1"))
        #expect([7].map(RoundMark.init(round:)).map(\.round) == [7])
    }

    @available(*, deprecated)
    @Test func cutLeaderIsReplacedAndFollowsAfterHealing() async throws {
        try await DqliteTestCluster.with { cluster in
            let old = try await cluster.leader()
            cluster.cut(old)
            #expect(try await cluster.leader(except: old) != old)
            cluster.heal(old)
            try await cluster.waitUntil { $0.leader != nil }
        }
    }

    @available(*, deprecated)
    @Test func transactionWithLabeledLocationIsCommitted() async throws {
        let migrations = DqliteMigrations([DqliteMigration("0001", sql: "CREATE TABLE book (title TEXT)")])
        try await DqliteTestCluster.with(nodes: 1, migrations: migrations) { _, database in
            try await database.withTransaction(file: #fileID, line: #line) { transaction in
                try await transaction.execute("INSERT INTO book VALUES ('Earthsea')")
            }
            #expect(try await database.value("SELECT title FROM book", as: String.self) == "Earthsea")
        }
    }

    /// The expected values are the tables of the first release.
    @available(*, deprecated)
    @Test func requestCodesDescribeRequests() {
        let codes: [RequestCode] = [
            .leader, .client, .heartbeat, .open, .prepare, .exec, .query, .finalize, .execSQL, .querySQL, .interrupt,
            .connect, .add, .assign, .remove, .dump, .cluster, .transfer, .describe, .weight,
        ]
        let names = """
            Leader Client Heartbeat Open Prepare Exec Query Finalize ExecSQL QuerySQL Interrupt Connect Add Assign \
            Remove Dump Cluster Transfer Describe Weight
            """
        let answers: [[UInt8]] = [
            [1], [2], [8], [4], [5], [6], [7], [8], [6], [7], [8], [], [8], [8], [8], [9], [3], [8], [10], [8],
        ]
        #expect(codes.map(\.rawValue) == Array(0...19))
        #expect(RequestCode.all.prefix(20).map(\.code) == codes)
        #expect(codes.map(\.description).joined(separator: " ") == names)
        #expect(codes.map { $0.details?.answers.map(\.rawValue) } == answers)
        #expect(RequestCode.exec.details?.highestRevision == 1)
        #expect(RequestCode.weight.protobufKey == 314)
        #expect(RequestCode(protobufKey: 162) == .leader)
        #expect(RequestCode(rawValue: 99).description == "RequestCode(99)")
        #expect(DumpRequest.code == .dump)
        #expect(Request.Body.cancel(CancelRequest()).code == nil)
    }

    @available(*, deprecated)
    @Test func responseCodesDescribeResponses() {
        let codes: [ResponseCode] = [
            .failure, .server, .welcome, .servers, .database, .statement, .result, .rows, .empty, .files, .metadata,
        ]
        let names = "Failure Server Welcome Servers Database Statement Result Rows Empty Files Metadata"
        #expect(codes.map(\.rawValue) == Array(0...10))
        #expect(codes.map(\.description).joined(separator: " ") == names)
        #expect(ResponseCode.all.filter { !$0.revisionIsInHeader }.map(\.code) == [.servers])
        #expect(ResponseCode.metadata.protobufKey == 242)
        #expect(ResponseCode(protobufKey: 162) == .failure)
        #expect(LegacyServerResponse.code == .server)
    }

    @available(*, deprecated)
    @Test func bodiesAreReadByCode() throws {
        func read<Value>(word: UInt8, _ body: (inout WordReader) throws -> Value) rethrows -> Value {
            try [word, 0, 0, 0, 0, 0, 0, 0].withUnsafeBytes { bytes in
                var reader = WordReader(bytes, message: "test")
                return try body(&reader)
            }
        }
        let request = try read(word: 7) { try Request.Body(dqlite: &$0, code: 19, revision: 0) }
        #expect(request == .weight(WeightRequest(weight: 7)))
        #expect(request?.code == .weight)
        #expect(try read(word: 7) { try Request.Body(dqlite: &$0, code: 99, revision: 0) } == nil)
        let response = try read(word: 0) { try Response.Body(dqlite: &$0, code: 3, revision: 0, askedRevision: 1) }
        #expect(response == .servers(ServersResponse()))
        #expect(response?.code == .servers)
        #expect(try read(word: 0) { try Response.Body(dqlite: &$0, code: 3, revision: 0) } == nil)
    }
}
