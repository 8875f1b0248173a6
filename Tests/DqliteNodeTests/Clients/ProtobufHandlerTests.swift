import DqliteEngine
import DqliteFraming
import DqliteProtocol
import DqliteWire
import LogSimulation
import NIOCore
import NIOEmbedded
import Synchronization
import TestSupport
import TestTraits
import Testing

@testable import DqliteNode

@Suite(.exclusive) struct ProtobufHandlerTests {
    /// The response to Open. The fake engine has no exactly-once sessions.
    private static var database: Response.Body { self.database(hasTurns: true) }

    private static func database(hasTurns: Bool) -> Response.Body {
        var response = DatabaseResponse()
        response.heartbeatIntervalMilliseconds = 500
        response.features = [
            .sharedConnections, .localReads, .resolve, .awaitChange, .atomicBatch, .namedSessions, .checkedReads,
            .sessionState, .followerReads, .sessionContents,
        ]
        if hasTurns { response.features += [.turns, .transparentBatches] }
        return .database(response)
    }

    private func connected(
        id: UInt64 = 1, limits: (inout DqliteNodeConfiguration.Limits) -> Void = { _ in }
    ) throws -> HandlerTest {
        let test = try HandlerTest(id: id, limits: limits)
        try test.send(word: Preface.protobuf)
        return test
    }

    /// Connects to a node and opens the database "test" for all sessions. The Open request has the ID 1.
    private func opened(limits: (inout DqliteNodeConfiguration.Limits) -> Void = { _ in }) throws -> HandlerTest {
        let test = try self.connected(limits: limits)
        try test.send(Request(requestID: 1, body: .open(OpenRequest(name: "test"))))
        var chosen = DqliteNodeConfiguration.Limits()
        limits(&chosen)
        let database = Self.database(hasTurns: min(chosen.frameSize, chosen.requestBytesPerConnection) >= 2 << 20)
        #expect(try test.envelopes() == [Response(requestID: 1, body: database)])
        return test
    }

    private func exec(_ id: UInt64, session: UInt64 = 0, timeout: UInt64 = 0, _ sql: String = "x") -> Request {
        Request(
            requestID: id, sessionID: session, timeoutMilliseconds: timeout, body: .execSQL(ExecSQLRequest(sql: sql)))
    }

    private func query(_ id: UInt64, session: UInt64 = 0, window: UInt64 = 1 << 20) -> Request {
        Request(requestID: id, sessionID: session, window: window, body: .querySQL(QuerySQLRequest(sql: "x")))
    }

    private func failure(_ responses: [Response], id: UInt64) throws -> FailureResponse {
        try #require(responses.count == 1)
        try #require(responses[0].requestID == id)
        guard case .failure(let failure) = responses[0].body else { throw Unexpected() }
        return failure
    }

    // MARK: Requests

    @Test func largeDumpHasSeveralParts() throws {
        let test = try self.connected()
        let dump = FakeDump(
            content: (0..<(3 * DumpSender.partSize + 4096)).map { UInt8(truncatingIfNeeded: $0 / 1000) })
        test.storage.dump.withLock { $0 = .success(dump) }
        try test.send(Request(requestID: 7, body: .dump(DumpRequest(name: "test"))))
        let responses = try test.envelopes()
        #expect(responses.map(\.more) == [true, true, true, false])
        var content: [UInt8] = []
        for response in responses {
            guard response.requestID == 7, case .files(let files) = response.body else { throw Unexpected() }
            for file in files.files where file.name == "test" { content += file.content }
        }
        #expect(content == dump.content)
    }

    @Test func databaseIsDeleted() throws {
        let test = try self.connected()
        try test.send(Request(requestID: 7, body: .deleteDatabase(DeleteDatabaseRequest(name: "old"))))
        #expect(try test.envelopes() == [Response(requestID: 7, body: .empty(EmptyResponse()))])
        #expect(test.storage.deleted.withLock { $0 } == ["old"])
    }

    @Test func requestsAboutNodeNeedNoDatabase() throws {
        let test = try self.connected()
        let server = Server(serverID: 1, address: "127.0.0.1:9001", role: .voter)
        let cases: [(Request.Body, Response.Body)] = [
            (.leader(LeaderRequest()), .server(ServerResponse(serverID: 1, address: "127.0.0.1:9001"))),
            (.client(ClientRequest()), .welcome(WelcomeResponse(heartbeatTimeout: 15000))),
            (.heartbeat(HeartbeatRequest()), .empty(EmptyResponse())),
            (.cluster(ClusterRequest(format: 1)), .servers(ServersResponse(servers: [server]))),
            (.weight(WeightRequest(weight: 5)), .empty(EmptyResponse())),
        ]
        for session: UInt64 in [0, 4] {
            for (request, response) in cases {
                try test.send(Request(requestID: 1, sessionID: session, body: request))
                #expect(try test.envelopes() == [Response(requestID: 1, body: response)])
            }
            try test.send(Request(requestID: 1, sessionID: session, body: .describe(DescribeRequest())))
            guard case .metadata(let metadata)? = try test.envelopes().first?.body else { throw Unexpected() }
            #expect(metadata.failureDomain == 3 && metadata.weight == 5)
        }
    }

    @Test func rejectsInvalidRequests() throws {
        let test = try self.connected()
        let cases: [(Request, UInt64)] = [
            (self.exec(1), FailureCode.notFound),
            (self.exec(1, session: 3), FailureCode.notFound),
            (Request(requestID: 1), FailureCode.malformedRequest),
            (Request(requestID: 1, exactlyOnceSession: 1, body: .leader(LeaderRequest())), FailureCode.error),
            (Request(requestID: 1, body: .connect(ConnectRequest())), FailureCode.error),
            (Request(requestID: 1, body: .add(AddRequest(serverID: 1))), FailureCode.error),
            (Request(requestID: 1, body: .transfer(TransferRequest())), FailureCode.error),
            (Request(requestID: 1, body: .interrupt(InterruptRequest())), FailureCode.error),
            (Request(requestID: 1, body: .closeSession(CloseSessionRequest())), FailureCode.error),
            (Request(requestID: 1, body: .cluster(ClusterRequest(format: 2))), FailureCode.malformedRequest),
            (Request(requestID: 1, body: .describe(DescribeRequest(format: 2))), FailureCode.unsupportedFormat),
            (Request(requestID: 1, body: .open(OpenRequest(name: "refused"))), FailureCode.cannotOpen),
        ]
        for (request, code) in cases {
            try test.send(request)
            let failure = try self.failure(test.envelopes(), id: 1)
            #expect(failure.code == code)
            #expect(failure.outcome == .notCommitted)
        }
    }

    @Test func nodeWithoutClusterRejectsRequests() throws {
        let test = try self.connected(id: 2)
        try test.send(Request(requestID: 1, body: .leader(LeaderRequest())))
        #expect(try test.envelopes() == [Response(requestID: 1, body: .server(ServerResponse()))])
        for request in [
            self.exec(1), self.exec(1, session: 2), Request(requestID: 1, body: .open(OpenRequest(name: "a"))),
        ] {
            try test.send(request)
            #expect(try self.failure(test.envelopes(), id: 1).code == FailureCode.notLeader)
        }
    }

    @Test func requestAfterDatabasesAreReplacedClosesConnection() throws {
        let test = try self.opened()
        let session = try #require(test.storage.sessions.last)
        session.state.withLock { $0.isOver = true }
        try test.send(self.exec(2, session: 0))
        let failure = try self.failure(test.envelopes(), id: 2)
        #expect(failure.code == FailureCode.cannotOpen && failure.outcome == .notCommitted)
        #expect(failure.message.contains("receiving a snapshot"))
        #expect(!test.channel.isActive)
        #expect(session.runs.isEmpty && session.isClosed)
    }

    @Test func refusalInTheSlotOfARetiredSessionKeepsTheConnection() throws {
        let test: HandlerTest = try self.opened()
        test.session.state.withLock { ($0.isOver, $0.isRetired) = (true, true) }
        var request: Request = self.exec(2)
        request.database = "refused"
        try test.send(request)
        #expect(try self.failure(test.envelopes(), id: 2).message == "no such name")
        #expect(test.channel.isActive)
    }

    @Test func malformedBodyFailsOnlyItsRequest() throws {
        let test = try self.connected()
        // An Open request with ID 9. The length of its name exceeds the body.
        try test.send(ByteBuffer(bytes: [7, 0x08, 9, 0xba, 0x01, 2, 0x0a, 5]))
        #expect(try self.failure(test.envelopes(), id: 9).code == FailureCode.malformedRequest)
        #expect(test.channel.isActive)
    }

    @Test func protocolViolationClosesConnection() throws {
        let inUse = try self.opened()
        try inUse.send(self.exec(5, session: 2))
        try inUse.send(self.exec(5, session: 3))
        #expect(try self.failure(inUse.envelopes(), id: 0).message == "request ID 5 is in use")
        #expect(!inUse.channel.isActive)
        #expect(!inUse.storage.sessions.contains { !$0.isClosed })

        let zero = try self.connected()
        try zero.send(self.exec(0))
        #expect(try self.failure(zero.envelopes(), id: 0).message == "the request ID is zero")
        #expect(!zero.channel.isActive)

        let noEnvelope = try self.connected()
        try noEnvelope.send(ByteBuffer(bytes: [2, 0x08, 0xff]))
        #expect(try self.failure(noEnvelope.envelopes(), id: 0).code == FailureCode.malformedRequest)
        #expect(!noEnvelope.channel.isActive)

        let tooLong = try self.connected { $0.frameSize = 4096 }
        try tooLong.send(ByteBuffer(bytes: [0x81, 0x20]))
        _ = try tooLong.received()
        #expect(!tooLong.channel.isActive)
    }

    @Test(arguments: 0..<200 as Range<UInt64>)
    func randomBytesLeaveNoSessionOpen(seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        let test = try self.opened { $0.frameSize = 1 << 16 }
        for _ in 0..<20 where test.channel.isActive {
            var bytes = self.query(UInt64(random.next() % 5), session: random.next() % 3).protobufBytes()
            for _ in 0..<random.next() % 4 {
                bytes[Int(random.next() % UInt64(bytes.count))] = UInt8(random.next() & 0xff)
            }
            var buffer = ByteBuffer(bytes: [UInt8(bytes.count)])
            buffer.writeBytes(bytes.prefix(Int(random.next() % 60)))
            try? test.send(buffer)
            for session in test.storage.sessions { if let run = session.runs.last { run.sink.empty() } }
        }
        _ = try test.received()
        _ = try? test.channel.finish()
        #expect(!test.storage.sessions.contains { !$0.isClosed })
    }

    /// `RequestEnvelope` decodes the same values as the generated message.
    @Test func envelopeMatchesMessage() throws {
        let bodies: [Request.Body] = [
            .cancel(CancelRequest(requestID: 4)), .grant(GrantRequest(requestID: 4, bytes: 5)),
            .closeSession(CloseSessionRequest()), .leader(LeaderRequest(unused: 1)),
            .client(ClientRequest(clientID: 1)), .heartbeat(HeartbeatRequest(timestamp: 1)),
            .open(OpenRequest(name: "a")), .prepare(PrepareRequest(sql: "a")), .exec(ExecRequest(statementID: 2)),
            .query(QueryRequest(statementID: 2)), .finalize(FinalizeRequest(statementID: 2)),
            .execSQL(ExecSQLRequest(sql: "a", parameters: [.text("b")])), .querySQL(QuerySQLRequest(sql: "a")),
            .interrupt(InterruptRequest()), .connect(ConnectRequest(serverID: 1)), .add(AddRequest(serverID: 1)),
            .assign(AssignRequest(serverID: 1)), .remove(RemoveRequest(serverID: 1)), .dump(DumpRequest(name: "a")),
            .cluster(ClusterRequest(format: 1)), .transfer(TransferRequest(serverID: 1)),
            .describe(DescribeRequest(format: 1)), .weight(WeightRequest(weight: 1)),
        ]
        for body in bodies {
            let request = Request(
                requestID: 1, sessionID: 1 << 40, timeoutMilliseconds: 3, window: 4, readConsistency: .stale,
                maximumStalenessMilliseconds: 6, minimumCommitIndex: 7, exactlyOnceSession: 8, exactlyOnceSequence: 9,
                body: body)
            let envelope = try RequestEnvelope(ByteBuffer(bytes: request.protobufBytes()))
            #expect(envelope.requestID == 1)
            #expect(envelope.sessionID == 1 << 40)
            #expect(envelope.timeout == .milliseconds(3))
            #expect(envelope.header.window == 4)
            #expect(envelope.header.readConsistency == .stale)
            #expect(envelope.header.minimumCommitIndex == 7)
            #expect(envelope.header.exactlyOnceSession == 8)
            #expect(envelope.header.exactlyOnceSequence == 9)
            #expect(try envelope.decodedBody() == request.body)
            #expect(envelope.header.kind == type(of: body.message).kind)
        }
    }

    // MARK: Sessions

    @Test func sessionsInheritTheDatabase() throws {
        let test = try self.opened()
        try test.send(self.exec(2, session: 7))
        #expect(test.session.database == "test")
        #expect(!test.session.isStateless)
        try test.send(Request(requestID: 3, sessionID: 8, body: .open(OpenRequest(name: "other"))))
        try test.send(self.exec(4, session: 8))
        #expect(test.session.database == "other")
        #expect(test.session.runs.count == 1)
        try test.send(Request(requestID: 5, body: .open(OpenRequest(name: "again"))))
        let responses = try test.envelopes()
        #expect(responses.first == Response(requestID: 3, body: Self.database))
        #expect(try self.failure(Array(responses.dropFirst()), id: 5).code == FailureCode.busy)
    }

    @Test func sessionZeroIsStateless() throws {
        let test = try self.opened { $0.statelessRequestsPerConnection = 2 }
        for id: UInt64 in 2...5 { try test.send(self.exec(id)) }
        #expect(test.storage.sessions.map(\.isStateless) == [true, true])
        #expect(test.storage.sessions.map(\.runs.count) == [1, 1])
        test.storage.sessions[1].sink.result(ResultResponse())
        #expect(try test.envelopes().map(\.requestID) == [3])
        test.storage.sessions[1].sink.result(ResultResponse())
        #expect(try test.envelopes().map(\.requestID) == [4])
        test.storage.sessions[0].sink.result(ResultResponse())
        test.storage.sessions[1].sink.result(ResultResponse())
        #expect(try Set(test.envelopes().map(\.requestID)) == [2, 5])
        #expect(test.storage.sessions.count == 2)
    }

    @Test func sessionsDoNotWaitForEachOther() throws {
        let test = try self.opened()
        try test.send(self.exec(2, session: 1, "a"))
        let first = test.session
        try test.send(self.exec(3, session: 1, "b"))
        try test.send(self.exec(4, session: 2))
        let second = test.session
        second.sink.result(ResultResponse())
        #expect(try test.envelopes().map(\.requestID) == [4])
        #expect(first.runs.count == 1)
        first.sink.result(ResultResponse())
        #expect(try test.envelopes().map(\.requestID) == [2])
        #expect(first.runs.count == 2)
    }

    @Test func closeSessionWaitsForEarlierRequests() throws {
        let test = try self.opened()
        try test.send(self.exec(2, session: 1))
        let first = test.session
        try test.send(Request(requestID: 3, sessionID: 1, body: .closeSession(CloseSessionRequest())))
        try test.send(self.exec(4, session: 1))
        #expect(!first.isClosed)
        first.sink.result(ResultResponse())
        #expect(try test.envelopes().map(\.requestID) == [2, 3])
        #expect(first.isClosed)
        #expect(first !== test.session)
        #expect(test.session.runs.count == 1)
    }

    /// If each response started the next request recursively, many queued requests would overflow the stack.
    @Test func queuedRequestsDoNotRecurse() throws {
        let test = try self.opened()
        try test.send(self.exec(2, session: 1))
        for id: UInt64 in 3..<1000 {
            try test.send(Request(requestID: id, sessionID: 1, body: .leader(LeaderRequest())))
        }
        #expect(try test.envelopes().isEmpty)
        test.session.sink.result(ResultResponse())
        #expect(try test.envelopes().map(\.requestID) == Array(2..<1000))
    }

    // MARK: Windows

    @Test func resultStaysWithinWindow() throws {
        let test = try self.opened()
        let size = RowsEnvelope(requestID: 2).size(bodySize: 1000)
        try test.send(self.query(2, session: 1, window: UInt64(3 * size)))
        test.session.produce(parts: [Int](repeating: 1000, count: 10))
        var received = try test.received()
        let blocked = Response(requestID: 2, body: .blocked(BlockedResponse(bytesNeeded: UInt64(size))))
        #expect(received.readableBytes == 3 * size + lengthDelimitedSize(blocked.protobufEncodedSize))
        received.moveReaderIndex(forwardBy: 3 * size + 1)
        #expect(try received.protobufMessage() == blocked)

        // This grant is one byte too small for the next part. The node does not send Blocked again.
        try test.send(Request(body: .grant(GrantRequest(requestID: 2, bytes: UInt64(size - 1)))))
        #expect(try test.received().readableBytes == 0)
        try test.send(Request(body: .grant(GrantRequest(requestID: 2, bytes: 1))))
        #expect(try test.envelopes().map { $0.body } == [.rows(RowsResponse()), blocked.body])
        try test.send(Request(body: .grant(GrantRequest(requestID: 2, bytes: .max))))
        #expect(try test.envelopes().count == 6)
        try test.send(self.exec(2, session: 1))
        #expect(test.session.runs.count == 2)
    }

    /// If the engine exceeds the part limit, the part waits until it fits into the window.
    @Test(arguments: [true, false])
    func oversizedPartWaits(more: Bool) throws {
        let test = try self.opened()
        try test.send(self.query(2, session: 1, window: 100))
        test.session.sink.write(atLeast: 200) { _ in 200 }
        #expect(!test.session.sink.endPart(more: more))
        let needed = UInt64(RowsEnvelope(requestID: 2).size(bodySize: 200))
        #expect(
            try test.envelopes()
                == [Response(requestID: 2, body: .blocked(BlockedResponse(bytesNeeded: needed)))])
        try test.send(Request(body: .grant(GrantRequest(requestID: 2, bytes: needed - 100))))
        #expect(try test.envelopes() == [Response(requestID: 2, body: .rows(RowsResponse()))])
        #expect(test.session.resumes == (more ? 1 : 0))
    }

    @Test func cancelEndsResultWithHeldLastPart() throws {
        let test = try self.opened()
        try test.send(self.query(2, session: 1, window: 1))
        test.session.sink.write(atLeast: 10) { _ in 10 }
        #expect(!test.session.sink.endPart(more: false))
        try test.send(self.exec(3, session: 1))
        #expect(try test.envelopes().count == 1)
        try test.send(Request(body: .cancel(CancelRequest(requestID: 2))))
        #expect(try self.failure(test.envelopes(), id: 2).code == FailureCode.interrupted)
        #expect(test.session.runs.count == 2)
    }

    @Test func blockedSessionDelaysNoOtherSession() throws {
        let test = try self.opened()
        try test.send(self.query(2, session: 1, window: 1))
        test.session.produce(parts: [1000, 1000])
        #expect(try test.envelopes().count == 1)
        try test.send(self.query(3, session: 2))
        test.session.produce(parts: [1000, 1000, 1000])
        #expect(try test.envelopes().map(\.requestID) == [3, 3, 3])
    }

    /// If a resumed result has used up its window, the results that wait behind it must still continue.
    @Test func blockedResultLetsOthersContinue() throws {
        let test = try self.opened { $0.pendingBytesPerConnection = 1 << 16 }
        test.gate.isClosed = true
        try test.send(self.query(2, session: 1, window: .max))
        test.session.produce(parts: [1 << 16])
        // Each of these results sends one part. The rest of its window is too small for the second part.
        let parts = [60_000, 60_000]
        for id: UInt64 in 3...6 {
            try test.send(self.query(id, session: id, window: 61_000))
            test.session.produce(parts: parts)
        }
        try test.send(self.query(7, session: 7, window: .max))
        test.session.produce(parts: parts)
        test.gate.open()
        #expect(try test.envelopes().filter { $0.requestID == 7 }.count == 2)
    }

    @Test func transactionRequirementReachesEngine() throws {
        let test = try self.opened()
        var request = self.exec(2, session: 1)
        request.inTransaction = true
        try test.send(request)
        #expect(test.session.runs.last?.requiresTransaction == true)
        try test.send(self.exec(3, session: 2))
        #expect(test.session.runs.last?.requiresTransaction == false)
    }

    @Test func rejectedSessionsDoNotCountTowardLimit() throws {
        let test = try self.connected { $0.sessionsPerConnection = 2 }
        for session: UInt64 in 1...5 {
            // This fails, because no database is open.
            try test.send(self.exec(1, session: session))
            #expect(try self.failure(test.envelopes(), id: 1).code == FailureCode.notFound)
        }
        for session: UInt64 in 6...7 {
            try test.send(Request(requestID: 1, sessionID: session, body: .open(OpenRequest(name: "test"))))
            #expect(try test.envelopes().map(\.body) == [Self.database])
        }
        try test.send(Request(requestID: 1, sessionID: 8, body: .open(OpenRequest(name: "test"))))
        #expect(try self.failure(test.envelopes(), id: 1).code == FailureCode.busy)
    }

    @Test func unknownCriticalFieldInCancelIsRejected() throws {
        let test = try self.opened()
        let cancel = Request(body: .cancel(CancelRequest(requestID: 2)))
        var bytes = ByteBuffer()
        let envelope = cancel.protobufBytes() + [15 << 3, 1]
        bytes.writeBytes([UInt8(envelope.count)] + envelope)
        try test.send(bytes)
        #expect(try self.failure(test.envelopes(), id: 0).message.contains("field 15"))
    }

    @Test func rejectsOversizedRow() throws {
        let test = try self.opened { $0.frameSize = 1 << 16 }
        try test.send(self.query(2, session: 1, window: .max))
        test.session.produce(parts: [1 << 17])
        #expect(test.session.interrupts == 1)
        test.session.endInterrupted()
        #expect(try self.failure(test.envelopes(), id: 2).code == FailureCode.tooBig)
    }

    /// The node buffers a limited number of bytes for all results together, however many there are.
    @Test func resultsWaitForReader() throws {
        let test = try self.opened { $0.pendingBytesPerConnection = 1 << 16 }
        test.gate.isClosed = true
        for session: UInt64 in 1...3 {
            try test.send(self.query(1 + session, session: session, window: .max))
            test.session.produce(parts: [Int](repeating: 16 << 10, count: 100))
        }
        var count = 0
        while test.gate.heldWrites > 0 {
            #expect(test.gate.heldWrites <= 4 + 3)
            test.gate.open(1)
            count += try test.envelopes().count
        }
        #expect(count == 300)
    }

    // MARK: Canceling

    @Test func cancelEndsRunningAndWaitingRequests() throws {
        let test = try self.opened()
        try test.send(self.exec(2, session: 1))
        try test.send(self.exec(3, session: 1))
        try test.send(Request(body: .cancel(CancelRequest(requestID: 3))))
        let waiting = try self.failure(test.envelopes(), id: 3)
        #expect(waiting.code == FailureCode.interrupted)
        #expect(waiting.outcome == .notCommitted)
        try test.send(Request(body: .cancel(CancelRequest(requestID: 2))))
        #expect(test.session.interrupts == 1)
        test.session.endInterrupted()
        #expect(try self.failure(test.envelopes(), id: 2).code == FailureCode.interrupted)
        try test.send(Request(body: .cancel(CancelRequest(requestID: 2))))
        try test.send(Request(body: .cancel(CancelRequest(requestID: 77))))
        #expect(try test.envelopes().isEmpty)
        #expect(test.session.runs.count == 1)
    }

    @Test func interruptEndsRunningRequest() throws {
        let test = try self.opened()
        try test.send(self.exec(2, session: 1))
        try test.send(Request(requestID: 3, sessionID: 1, body: .interrupt(InterruptRequest())))
        #expect(test.session.interrupts == 1)
        test.session.endInterrupted()
        let responses = try test.envelopes()
        #expect(responses.map(\.requestID) == [2, 3])
        #expect(responses[1].body == .empty(EmptyResponse()))
    }

    @Test func requestsFailAtTheirDeadlines() throws {
        let test = try self.opened()
        try test.send(self.exec(2, session: 1, timeout: 100))
        #expect(test.session.runs[0].timeout == .milliseconds(100))
        try test.send(self.exec(3, session: 1, timeout: 50))
        try test.send(self.exec(4, session: 1, timeout: 500))
        test.channel.embeddedEventLoop.advanceTime(by: .milliseconds(50))
        #expect(try self.failure(test.envelopes(), id: 3).outcome == .notCommitted)
        test.channel.embeddedEventLoop.advanceTime(by: .milliseconds(50))
        #expect(test.session.interrupts == 1)
        test.session.endInterrupted()
        #expect(try self.failure(test.envelopes(), id: 2).code == FailureCode.interrupted)
        // The engine gets the remaining time as its timeout.
        #expect(test.session.runs[1].timeout == .milliseconds(400))
    }

    // MARK: Closing

    @Test func closedConnectionClosesSessions() throws {
        let test = try self.opened()
        for session: UInt64 in 1...3 { try test.send(self.exec(1 + session, session: session)) }
        #expect(try test.channel.finish().isClean)
        #expect(!test.storage.sessions.contains { !$0.isClosed })
        for session in test.storage.sessions { session.runs.last?.sink.result(ResultResponse()) }
        test.channel.embeddedEventLoop.run()
    }

    @Test func shutdownRejectsNewAndWaitingRequests() throws {
        let test = try self.opened()
        try test.send(self.exec(2, session: 1))
        try test.send(self.exec(3, session: 1))
        test.channel.pipeline.fireUserInboundEventTriggered(ShutdownEvent.drain)
        #expect(try self.failure(test.envelopes(), id: 3).outcome == .notCommitted)
        try test.send(self.exec(4, session: 2))
        #expect(try self.failure(test.envelopes(), id: 4).outcome == .notCommitted)
        #expect(test.channel.isActive)
        test.session.sink.result(ResultResponse())
        #expect(try test.envelopes().map(\.requestID) == [2])
        #expect(!test.channel.isActive)
        #expect(!test.storage.sessions.contains { !$0.isClosed })
    }
}
