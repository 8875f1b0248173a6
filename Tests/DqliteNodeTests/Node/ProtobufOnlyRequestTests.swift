import DqliteFraming
import DqliteProtocol
import DqliteWire
import Foundation
import NIOCore
import TestTraits
import Testing

/// Requests that the dqlite encoding lacks.
@Suite(.exclusive, .timeLimit(.minutes(2)))
struct ProtobufOnlyRequestTests {
    private static func response(to request: Request, on connection: TestConnection) async throws -> Response {
        try await connection.send(request)
        return try await connection.response()
    }

    private static func ask(_ message: some RequestMessage, _ connection: TestConnection) async throws -> Response {
        try await self.response(to: Request(requestID: 1, body: message.body), on: connection)
    }

    private func withDatabase(_ body: @escaping @Sendable (TestConnection, DatabaseResponse) async throws -> Void)
        async throws
    {
        try await withNode { node in
            try await node.connected(Preface.protobuf) { connection in
                guard case .database(let opened) = try await Self.ask(OpenRequest(name: "shop"), connection).body
                else { throw Unexpected() }
                _ = try await Self.ask(ExecSQLRequest(sql: "CREATE TABLE t (a)"), connection)
                try await body(connection, opened)
            }
        }
    }

    @Test func nodeReportsOnItself() async throws {
        try await self.withDatabase { connection, _ in
            guard case .listDatabases(let list) = try await Self.ask(ListDatabasesRequest(), connection).body,
                case .status(let status) = try await Self.ask(StatusRequest(), connection).body,
                case .verify(let verify) = try await Self.ask(VerifyRequest(readsPages: true), connection).body,
                case .raiseVersion(let raised) = try await Self.ask(RaiseVersionRequest(), connection).body
            else { throw Unexpected() }
            #expect(list.names == ["shop"])
            #expect(status.report.serving && status.report.databases.map(\.name) == ["shop"])
            #expect(verify.copy.databases.map(\.name) == ["shop"])
            #expect(raised.version == status.report.clusterVersion)
        }
    }

    @Test func unknownRequestHasItsOwnSign() async throws {
        try await self.withDatabase { connection, _ in
            // The request ID, and an empty message in field 999.
            try await connection.send(ByteBuffer(bytes: [5, 8, 7, 0xba, 0x3e, 0]))
            guard case .failure(let failure) = try await connection.response().body else { throw Unexpected() }
            #expect(failure.code == 1005 && failure.unknownRequest)
        }
    }

    @Test func nodeResolvesAWrite() async throws {
        try await self.withDatabase { connection, opened in
            #expect(opened.features.contains(.resolve))
            let insert = "INSERT INTO t VALUES (7)"
            let bodies: [Request.Body] = [
                .execSQL(ExecSQLRequest(sql: insert)), .querySQL(QuerySQLRequest(sql: insert + " RETURNING a")),
            ]
            var writes: [(request: Request, response: Response)] = []
            for (sequence, body) in zip(UInt64(1)..., bodies) {
                let request = Request(
                    requestID: 1, exactlyOnceSession: opened.exactlyOnceSession, exactlyOnceSequence: sequence,
                    body: body)
                writes.append((request, try await Self.response(to: request, on: connection)))
            }
            for (request, response) in writes {
                let write = ResolveRequest(session: request.exactlyOnceSession, sequence: request.exactlyOnceSequence)
                var question = Request(requestID: 1, body: .resolve(write))
                if case .rows = response.body { question.body = .resolveRows(.init(write: write)) }
                #expect(try await Self.response(to: question, on: connection).body == response.body)
            }
            let missing = try await Self.ask(
                ResolveRequest(session: opened.exactlyOnceSession, sequence: 9), connection)
            guard case .failure(let failure) = missing.body else { throw Unexpected() }
            #expect(failure.code == 1100)
        }
    }

    @Test func sessionAwaitsAChange() async throws {
        try await self.withDatabase { connection, _ in
            // A node responds to a write before it wakes the waiting sessions, so the last one must not concern `t`.
            for sql in ["CREATE TABLE other (a)", "INSERT INTO other VALUES (1)"] {
                _ = try await Self.ask(ExecSQLRequest(sql: sql), connection)
            }
            var request = Request(requestID: 5, sessionID: 1, readConsistency: .stale)
            (request.holdsSnapshot, request.body) = (true, .querySQL(QuerySQLRequest(sql: "SELECT * FROM t")))
            _ = try await Self.response(to: request, on: connection)
            request.holdsSnapshot = false
            request.body = .awaitChange(AwaitChangeRequest())
            try await connection.send(request)
            #expect(try await Self.ask(LeaderRequest(), connection).requestID == 1)
            let responses = [
                try await Self.ask(ExecSQLRequest(sql: "INSERT INTO t VALUES (1)"), connection),
                try await connection.response(),
            ]
            #expect(responses.first { $0.requestID == 5 }?.body == .empty(EmptyResponse()))
        }
    }

    @Test func sequenceNumberWritesOnlyOnce() async throws {
        try await self.withDatabase { connection, opened in
            let request = Request(
                requestID: 1, exactlyOnceSession: opened.exactlyOnceSession, exactlyOnceSequence: 1,
                body: .execSQL(ExecSQLRequest(sql: "INSERT INTO t VALUES (7)")))
            guard case .result = try await Self.response(to: request, on: connection).body,
                case .failure(let failure) = try await Self.response(to: request, on: connection).body,
                case .result(let deleted) = try await Self.ask(ExecSQLRequest(sql: "DELETE FROM t"), connection).body
            else { throw Unexpected() }
            #expect(failure.code == 21 && failure.outcome == .unknown && deleted.rowsAffected == 1)
        }
    }
}
