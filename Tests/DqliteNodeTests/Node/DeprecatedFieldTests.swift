import DqliteFraming
import DqliteProtocol
import DqliteWire
import Foundation
import NIOCore
import TestTraits
import Testing

/// Operations that have both a request of their own, and the fields with which the clients of 0.3.0 ask for them.
@Suite(.exclusive, .timeLimit(.minutes(2)))
struct DeprecatedFieldTests {
    private static func response(to request: Request, on connection: TestConnection) async throws -> Response {
        try await connection.send(request)
        return try await connection.response()
    }

    private static func ask(_ message: some AnyRequestMessage, _ connection: TestConnection) async throws -> Response {
        try await self.response(to: Request(requestID: 1, anyBody: message.anyBody), on: connection)
    }

    private static func cluster(_ change: (inout ClusterRequest) -> Void) -> ClusterRequest {
        var request = ClusterRequest(format: 1)
        change(&request)
        return request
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

    @Test func fieldsAndRequestsGetTheSameAnswer() async throws {
        try await self.withDatabase { connection, _ in
            func servers(_ change: (inout ClusterRequest) -> Void) async throws -> ServersResponse {
                guard case .servers(let servers) = try await Self.ask(Self.cluster(change), connection).body
                else { throw Unexpected() }
                #expect(servers.servers.count == 1)
                return servers
            }
            let list = try await Self.ask(ListDatabasesRequest(), connection)
            // A released program sees no body in a newer response.
            #expect(list.listDatabases?.names == ["shop"] && list.body == nil)
            let listed = try await servers { $0.listsDatabases = true }
            #expect(listed.listsDatabases && listed.databases == ["shop"])

            let report = try #require(try await Self.ask(StatusRequest(), connection).status).report
            #expect(report.serving && report.databases.map(\.name) == ["shop"])
            #expect(try await servers { $0.reportsStatus = true }.reports.map(\.serverID) == [report.serverID])

            let copy = try #require(try await Self.ask(VerifyRequest(readsPages: true), connection).verify).copy
            #expect(copy.databases.map(\.name) == ["shop"])
            #expect(try await servers { ($0.reportsCopy, $0.copyIndex) = (true, copy.index) }.copies == [copy])

            let version = try await Self.ask(RaiseVersionRequest(), connection).raiseVersion?.version
            #expect(version == report.clusterVersion)
            #expect(try await servers { $0.raiseVersion = true }.version == version)
        }
    }

    @Test func fieldsThatContradictEachOtherAreRejected() async throws {
        let piece = Upload(name: "other", fileID: 1, size: 8192)
        let requests = [
            Self.cluster { ($0.listsDatabases, $0.raiseVersion) = (true, true) },
            Self.cluster { ($0.reportsStatus, $0.listsDatabases) = (true, true) },
            Self.cluster { ($0.reportsCopy, $0.uploads) = (true, [piece]) },
            Self.cluster { $0.uploads = [piece, piece] }, Self.cluster { $0.readsPages = true },
        ]
        try await self.withDatabase { connection, _ in
            for request in requests {
                guard case .failure(let failure) = try await Self.ask(request, connection).body
                else { throw Unexpected() }
                #expect(failure.code == 1005 && failure.outcome == .notCommitted && !failure.unknownRequest)
            }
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

    @Test func bothFormsResolveAWrite() async throws {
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
                var new = Request(requestID: 1)
                if case .rows = response.body { new.resolveRows = .init(write: write) } else { new.resolve = write }
                var old = request
                old.resolveAfter = 1
                for form in [new, old] {
                    #expect(try await Self.response(to: form, on: connection).body == response.body)
                }
            }
            let missing = try await Self.ask(
                ResolveRequest(session: opened.exactlyOnceSession, sequence: 9), connection)
            guard case .failure(let failure) = missing.body else { throw Unexpected() }
            #expect(failure.code == 1100)
        }
    }

    @Test(arguments: [false, true]) func bothFormsAwaitAChange(isOld: Bool) async throws {
        try await self.withDatabase { connection, _ in
            // A node responds to a write before it wakes the waiting sessions, so the last one must not concern `t`.
            for sql in ["CREATE TABLE other (a)", "INSERT INTO other VALUES (1)"] {
                _ = try await Self.ask(ExecSQLRequest(sql: sql), connection)
            }
            var request = Request(requestID: 5, sessionID: 1, readConsistency: .stale)
            (request.holdsSnapshot, request.body) = (true, .querySQL(QuerySQLRequest(sql: "SELECT * FROM t")))
            _ = try await Self.response(to: request, on: connection)
            (request.holdsSnapshot, request.awaitsChange) = (false, isOld)
            request.anyBody = isOld ? .execSQL(ExecSQLRequest()) : .awaitChange(AwaitChangeRequest())
            try await connection.send(request)
            #expect(try await Self.ask(LeaderRequest(), connection).requestID == 1)
            let responses = [
                try await Self.ask(ExecSQLRequest(sql: "INSERT INTO t VALUES (1)"), connection),
                try await connection.response(),
            ]
            let expected: Response.Body = isOld ? .result(ResultResponse()) : .empty(EmptyResponse())
            #expect(responses.first { $0.requestID == 5 }?.body == expected)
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
