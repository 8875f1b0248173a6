import DqliteProtocol
import NIOCore
import TestTraits
import Testing

@testable import DqliteClient

@Suite(.exclusive) struct StatementTests {
    @Test(arguments: bothEncodings)
    func preparedStatementRunsAndCloses(_ encoding: WireEncoding) async throws {
        let test = try await TestConnection(encoding)
        async let sum = test.connection.withPreparedStatement("SELECT ?, ?") { statement in
            #expect(statement.parameterCount == 2)
            let error = await #expect(throws: DqliteError.self) { try await statement.execute(1) }
            #expect(error?.code == .invalidQuery)
            let result = try await statement.execute(1, "a")
            let rows = try await statement.query(2, nil as String?).decode((Int, String?).self).collect()
            return Int(result.changes) + rows[0].0
        }
        try await test.expect(
            "SELECT ?, ?", .statement(StatementResponse(statementID: 3, parameterCount: 2)))
        let exec = try await test.next()
        #expect(exec.body == .exec(ExecRequest(statementID: 3, parameters: [.integer(1), .text("a")])))
        try await test.respond(to: exec, .result(ResultResponse(rowsAffected: 40)))
        let query = try await test.next()
        #expect(query.body == .query(QueryRequest(statementID: 3, parameters: [.integer(2), .null])))
        try await test.respond(to: query, .rows(RowsResponse(columns: ["a", "b"], values: [.integer(2), .null])))
        let finalize = try await test.next()
        #expect(finalize.body == .finalize(FinalizeRequest(statementID: 3)))
        try await test.respond(to: finalize, .empty(EmptyResponse()))
        #expect(try await sum == 42)
    }

    @Test(arguments: bothEncodings)
    func withPreparedStatementClosesWhenClosureThrows(_ encoding: WireEncoding) async throws {
        struct ClosureError: Error {}
        let test = try await TestConnection(encoding)
        let task = Task {
            try await test.connection.withPreparedStatement("SELECT 1") { statement in
                withUnsafeCurrentTask { $0?.cancel() }
                try await statement.close()
                let error = await #expect(throws: DqliteError.self) { try await statement.execute() }
                #expect(error?.code == .connectionClosed)
                throw ClosureError()
            }
        }
        try await test.expect("SELECT 1", .statement(StatementResponse()))
        let finalize = try await test.next()
        try await test.respond(to: finalize, .empty(EmptyResponse()))
        await #expect(throws: ClosureError.self) { try await task.value }
        #expect(try await test.sent().isEmpty)
    }

    @Test(arguments: bothEncodings)
    func statementOfCanceledPrepareIsClosed(_ encoding: WireEncoding) async throws {
        let test = try await TestConnection(encoding)
        let task = Task { _ = try await test.connection.prepare("SELECT 1") }
        let prepare = try await test.next()
        task.cancel()
        await #expect(throws: DqliteError.self) { try await task.value }
        if encoding == .protobuf { #expect(try await test.next().isCancellation) }
        try await test.respond(to: prepare, .statement(StatementResponse(statementID: 7)))
        #expect(try await test.next().body == .finalize(FinalizeRequest(statementID: 7)))
    }

    @Test func manyParametersUseRevision1() async throws {
        let test = try await TestConnection(.dqlite)
        let bindings = DqliteBindings((0..<256).map { .integer(Int64($0)) })
        async let result = test.connection.execute(DqliteQuery(unsafeSQL: "SELECT 1", bindings: bindings))
        try await test.expectRevisionCheck()
        let request = try await test.next()
        guard case .execSQL(let message) = request.body else {
            Issue.record("\(request)")
            return
        }
        #expect(message.parameters.count == 256 && request.revision == 1)
        try await test.respond(to: request, done)
        _ = try await result
    }

    @Test(arguments: bothEncodings)
    func nodeReportsLeaderMembersAndMetadata(_ encoding: WireEncoding) async throws {
        let test = try await TestConnection(encoding)
        async let leader = test.connection.leader()
        var request = try await test.next()
        #expect(request.sessionID == 0)
        try await test.respond(to: request, .server(ServerResponse(serverID: 1, address: "a:1")))
        #expect(try await leader == DqliteServer(id: 1, address: .hostname("a", port: 1)))

        async let unknown = test.connection.leader()
        request = try await test.next()
        try await test.respond(to: request, .server(ServerResponse()))
        #expect(try await unknown == nil)

        async let cluster = test.connection.cluster()
        request = try await test.next()
        #expect(request.body == .cluster(ClusterRequest(format: 1)))
        try await test.respond(
            to: request, .servers(ServersResponse(servers: [Server(serverID: 2, address: "b:1", role: .spare)])))
        #expect(try await cluster == [DqliteServer(id: 2, address: .hostname("b", port: 1), role: .spare)])

        let invalid = Task { try await test.connection.cluster() }
        request = try await test.next()
        try await test.respond(to: request, .servers(ServersResponse(servers: [Server(serverID: 3, address: "c")])))
        await #expect { try await invalid.value } throws: { ($0 as? DqliteError)?.code == .protocolViolation }

        async let metadata = test.connection.describe()
        request = try await test.next()
        try await test.respond(to: request, .metadata(MetadataResponse(failureDomain: 4, weight: 5)))
        #expect(try await metadata == DqliteNodeMetadata(failureDomain: 4, weight: 5))

        async let files = test.connection.dump()
        request = try await test.next()
        #expect(request.body == .dump(DumpRequest(name: "test")))
        let content = [UInt8](repeating: 7, count: 64)
        try await test.respond(
            to: request, .files(FilesResponse(files: [File(name: "test", content: content), File(name: "test-wal")])))
        #expect(
            try await files == [
                DqliteFile(name: "test", content: ByteBuffer(bytes: content)),
                DqliteFile(name: "test-wal", content: ByteBuffer()),
            ])
    }
}
