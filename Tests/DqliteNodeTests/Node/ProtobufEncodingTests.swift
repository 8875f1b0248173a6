import DqliteFraming
import DqliteNode
import DqliteProtocol
import DqliteWire
import NIOCore
import TestTraits
import Testing

/// A node with real sockets and clients that use the protobuf encoding.
@Suite(.exclusive, .timeLimit(.minutes(2)))
struct ProtobufEncodingTests {
    private func opened(_ node: RunningNode, _ body: (TestConnection) async throws -> Void) async throws {
        try await node.connected(Preface.protobuf) { connection in
            let response = try await connection.call(Request(requestID: 1, body: .open(OpenRequest(name: "test"))))
            #expect(response?.message is DatabaseResponse)
            try await body(connection)
        }
    }

    private func exec(_ id: UInt64, session: UInt64 = 0, timeout: UInt64 = 0, _ sql: String) -> Request {
        Request(
            requestID: id, sessionID: session, timeoutMilliseconds: timeout, body: .execSQL(ExecSQLRequest(sql: sql)))
    }

    private func query(_ id: UInt64, session: UInt64 = 0, window: UInt64 = 1 << 30, _ sql: String) -> Request {
        Request(requestID: id, sessionID: session, window: window, body: .querySQL(QuerySQLRequest(sql: sql)))
    }

    /// Returns the remaining values of a result. Fails the test if another response arrives before the result ends.
    private func values(_ connection: TestConnection, of id: UInt64) async throws -> [Value] {
        var values: [Value] = []
        while true {
            let response = try await connection.response()
            #expect(response.requestID == id)
            guard case .rows(let rows) = response.body else { throw Unexpected() }
            values += rows.values
            if !rows.more { return values }
        }
    }

    private func failure(_ body: Response.Body?) throws -> FailureResponse {
        guard case .failure(let failure) = body else { throw Unexpected() }
        return failure
    }

    /// Sends an envelope with a request ID and one `exec_sql` field for each part.
    private func exec(parts: [[UInt8]], on connection: TestConnection) async throws -> Response.Body? {
        // The key of this field has two bytes.
        let key = Request.ProtobufKey.execSQL
        let fields = parts.flatMap { [UInt8(key & 0x7f) | 0x80, UInt8(key >> 7), UInt8($0.count)] + $0 }
        let envelope = [UInt8(Request.ProtobufKey.requestID), 9] + fields
        try await connection.send(ByteBuffer(bytes: [UInt8(envelope.count)] + envelope))
        return try await connection.response().body
    }

    @Test func partsOfBodyAreMergedAndUnknownValuesRejected() async throws {
        try await withNode { node in
            try await self.opened(node) { connection in
                _ = try await connection.call(self.exec(2, "CREATE TABLE t (x)"))
                let sql = ExecSQLRequest(sql: "INSERT INTO t VALUES (?)").protobufBytes()
                let parameter = ExecSQLRequest(parameters: [.integer(7)]).protobufBytes()
                _ = try await self.exec(parts: [sql, parameter], on: connection)
                // A value with only field 12.
                let unknown = try await self.exec(parts: [sql + [parameter[0], 2, 12 << 3, 1]], on: connection)
                #expect(try self.failure(unknown).code == 1005)
                _ = try await self.exec(parts: [sql + [parameter[0], 0]], on: connection)
                try await connection.send(self.query(3, "SELECT x FROM t"))
                #expect(try await self.values(connection, of: 3) == [.integer(7), .null])
            }
        }
    }

    @Test func statelessRequestsRunInAutocommitMode() async throws {
        try await withNode { node in
            try await self.opened(node) { connection in
                _ = try await connection.call(self.exec(2, "CREATE TABLE t (x)"))
                let response = try await connection.call(self.exec(3, "INSERT INTO t VALUES (1)"))
                guard case .result(let result) = response else { throw Unexpected() }
                #expect(result.rowsAffected == 1)
                try await connection.send(self.query(4, "SELECT x FROM t"))
                #expect(try await self.values(connection, of: 4) == [.integer(1)])
                #expect(try self.failure(try await connection.call(self.exec(5, "BEGIN"))).outcome == .notCommitted)
                let prepare = Request(requestID: 6, body: .prepare(PrepareRequest(sql: "SELECT 1")))
                _ = try self.failure(try await connection.call(prepare))
            }
        }
    }

    @Test(.realSockets) func concurrentRequestsAllComplete() async throws {
        try await withNode { node in
            try await self.opened(node) { connection in
                _ = try await connection.call(self.exec(2, "CREATE TABLE t (x)"))
                for id: UInt64 in 100..<400 { try await connection.send(self.exec(id, "INSERT INTO t VALUES (\(id))")) }
                var completed: Set<UInt64> = []
                while completed.count < 300 {
                    let response = try await connection.response()
                    guard case .result = response.body else { throw Unexpected() }
                    completed.insert(response.requestID)
                }
                try await connection.send(self.query(3, "SELECT count(*) FROM t"))
                #expect(try await self.values(connection, of: 3) == [.integer(300)])
            }
        }
    }

    @Test func sessionsAreSeparate() async throws {
        try await withNode { node in
            try await self.opened(node) { connection in
                _ = try await connection.call(self.exec(2, "CREATE TABLE t (x)"))
                _ = try await connection.call(self.exec(3, session: 1, "BEGIN"))
                _ = try await connection.call(self.exec(4, session: 1, "INSERT INTO t VALUES (1)"))
                try await connection.send(self.query(5, session: 1, "SELECT count(*) FROM t"))
                #expect(try await self.values(connection, of: 5) == [.integer(1)])
                try await connection.send(self.query(6, session: 2, "SELECT count(*) FROM t"))
                #expect(try await self.values(connection, of: 6) == [.integer(0)])
                let close = Request(requestID: 7, sessionID: 1, body: .closeSession(CloseSessionRequest()))
                #expect(try await connection.call(close) == .empty(EmptyResponse()))
                try await connection.send(self.query(8, session: 1, "SELECT count(*) FROM t"))
                #expect(try await self.values(connection, of: 8) == [.integer(0)])
            }
        }
    }

    @Test func longQueryDelaysNoOtherSession() async throws {
        try await withNode { node in
            try await self.opened(node) { connection in
                try await connection.send(self.query(2, session: 1, DqliteEncodingTests.endless))
                for id: UInt64 in 10..<30 {
                    try await connection.send(self.query(id, session: 2, "SELECT \(id)"))
                    #expect(try await self.values(connection, of: id) == [.integer(Int64(id))])
                }
                let interrupt = Request(requestID: 3, sessionID: 1, body: .interrupt(InterruptRequest()))
                try await connection.send(interrupt)
                let first = try await connection.response()
                #expect(first.requestID == 2)
                #expect(try self.failure(first.body).code == FailureCode.interrupted)
                #expect(try await connection.response() == Response(requestID: 3, body: .empty(EmptyResponse())))
            }
        }
    }

    @Test func cancelAndDeadlineEndRequests() async throws {
        try await withNode { node in
            try await self.opened(node) { connection in
                try await connection.send(self.query(2, session: 1, DqliteEncodingTests.endless))
                try await connection.send(self.query(3, session: 1, "SELECT 1"))
                try await connection.send(Request(body: .cancel(CancelRequest(requestID: 3))))
                let waiting = try await connection.response()
                #expect(waiting.requestID == 3)
                #expect(try self.failure(waiting.body).code == FailureCode.interrupted)
                try await connection.send(Request(body: .cancel(CancelRequest(requestID: 2))))
                let running = try await connection.response()
                #expect(running.requestID == 2)
                #expect(try self.failure(running.body).code == FailureCode.interrupted)

                var late = self.query(4, session: 1, DqliteEncodingTests.endless)
                late.timeoutMilliseconds = 20
                let response = try await connection.call(late)
                #expect(try self.failure(response).code == FailureCode.interrupted)
                // A timeout also ends requests without a session.
                late.requestID = 5
                late.sessionID = 0
                #expect(try self.failure(try await connection.call(late)).code == FailureCode.interrupted)
            }
        }
    }

    /// The node never sends more bytes than the client has granted, and all rows arrive.
    @Test(arguments: [0, 1, 100, 5_000, 70_000, 200_000] as [UInt64])
    func resultsStayWithinTheirWindows(window: UInt64) async throws {
        try await withNode { node in
            try await self.opened(node) { connection in
                let count: Int64 = 5_000
                let sql = "\(DqliteEncodingTests.manyRows) LIMIT \(count)"
                try await connection.send(self.query(2, session: 1, window: window, sql))
                // If the request has no window, the node uses a window of 1 MiB.
                var granted = window == 0 ? 1 << 20 : Int(window)
                var used = 0
                var blocks = 0
                var keys: [Int64] = []
                var isBlocked = false
                while true {
                    let (response, size) = try #require(try await connection.envelope())
                    #expect(response.requestID == 2)
                    switch response.body {
                    case .blocked(let blocked):
                        #expect(!isBlocked)
                        isBlocked = true
                        #expect(used + Int(blocked.bytesNeeded) > granted)
                        blocks += 1
                        // Grant the needed bytes, and sometimes more, so that the parts vary in size.
                        let grant = used + Int(blocked.bytesNeeded) - granted + blocks % 2 * 10_000
                        granted += grant
                        try await connection.send(
                            Request(body: .grant(GrantRequest(requestID: 2, bytes: UInt64(grant)))))
                    case .rows(let rows):
                        isBlocked = false
                        used += size
                        #expect(used <= granted)
                        for (index, value) in rows.values.enumerated() where index % 2 == 0 {
                            if case .integer(let key) = value { keys.append(key) }
                        }
                        guard !rows.more else { continue }
                        #expect(keys == Array(1...count))
                        return
                    default: throw Unexpected()
                    }
                }
            }
        }
    }

    @Test func blockedResultDelaysNoOtherRequest() async throws {
        try await withNode { node in
            try await self.opened(node) { connection in
                try await connection.send(self.query(2, session: 1, window: 1, DqliteEncodingTests.manyRows))
                guard case .blocked = try await connection.response().body else { throw Unexpected() }
                _ = try await connection.call(self.exec(3, "CREATE TABLE t (x)"))
                for id: UInt64 in 10..<30 {
                    _ = try await connection.call(self.exec(id, session: 2, "INSERT INTO t VALUES (1)"))
                }
                try await connection.send(Request(body: .cancel(CancelRequest(requestID: 2))))
                #expect(try self.failure(try await connection.response().body).code == FailureCode.interrupted)
            }
        }
    }

    @Test func emptyResultHasColumnNames() async throws {
        try await withNode { node in
            try await self.opened(node) { connection in
                try await connection.send(self.query(2, "SELECT 1 AS a WHERE 0"))
                #expect(
                    try await connection.response() == Response(requestID: 2, body: .rows(RowsResponse(columns: ["a"])))
                )
            }
        }
    }
}
