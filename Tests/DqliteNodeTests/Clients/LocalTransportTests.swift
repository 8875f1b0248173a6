import DqliteEngine
import DqliteProtocol
import Logging
import NIOCore
import NIOEmbedded
import NIOPosix
import Synchronization
import TestTraits
import Testing

@testable import Dqlite
@testable import DqliteClient
@testable import DqliteNode

/// Tests requests to a node in the same process.
@Suite(.exclusive) struct LocalTransportTests {
    private let storage = FakeStorage()

    private func link(on eventLoop: any EventLoop = MultiThreadedEventLoopGroup.singleton.next()) -> ConnectionLink {
        var configuration = DqliteConnectionConfiguration()
        configuration.maximumQueuedRequests = 32
        let caller = Caller(node: .forTests(storage: self.storage), eventLoop: eventLoop)
        return ConnectionLink(
            transport: LocalTransport(caller: caller, limits: ConnectionLimits(configuration)), encoding: .protobuf)
    }

    private func open(_ session: UInt64, on link: ConnectionLink) throws -> Requester {
        let requester = Requester(link: link, configuration: .init(), sessionID: session)
        _ = try requester.send(OpenRequest(name: "test"), options: .defaults)
        return requester
    }

    private func write(
        _ requester: Requester, timeout: Duration = .seconds(600)
    ) throws -> Requester.Pending<ExecSQLRequest> {
        try requester.send(ExecSQLRequest(sql: "A"), options: .init(timeout: timeout))
    }

    private func error(of pending: Requester.Pending<ExecSQLRequest>) async -> DqliteError? {
        await #expect(throws: DqliteError.self) { try await pending.value(ignoringCancellation: false) }
    }

    @Test func requestsAreLimitedAndEndWithTheConnection() async throws {
        let link = self.link()
        let requester = try self.open(0, on: link)
        let running = try (0..<32).map { _ in try self.write(requester) }
        #expect(await self.error(of: try self.write(requester))?.code == .tooManyRequests)
        link.close(DqliteError(.connectionClosed))
        for request in running { #expect(await self.error(of: request)?.outcome == .unknown) }
        #expect(await self.error(of: try self.write(requester))?.outcome == .notCommitted)
        #expect(self.storage.sessions.count == 32 && self.storage.sessions.allSatisfy(\.isClosed))
    }

    @Test func cancellationInterruptsOnlyCanceledRequest() async throws {
        let link = self.link()
        let requester = try self.open(1, on: link)
        let requests = try (0..<3).map { _ in try self.write(requester) }
        let session = self.storage.sessions[0]
        link.cancel(requests[1].id)
        #expect(session.interrupts == 0)
        link.cancel(requests[0].id)
        session.endInterrupted()
        link.cancel(requests[0].id)
        #expect(session.runs.count == 2 && session.interrupts == 1)
        session.sink.result(ResultResponse(rowsAffected: 7))
        #expect(try await requests[2].value(ignoringCancellation: false).rowsAffected == 7)
        link.close(DqliteError(.connectionClosed))
    }

    @Test func closingASessionFailsItsRequests() async throws {
        let link = self.link()
        let requester = try self.open(1, on: link)
        let (running, waiting) = (try self.write(requester), try self.write(requester))
        let closing = try requester.send(CloseSessionRequest(), options: .defaults)
        #expect(await self.error(of: running)?.outcome == .unknown)
        #expect(await self.error(of: waiting)?.outcome == .notCommitted)
        let session = self.storage.sessions[0]
        session.endInterrupted()
        _ = try await closing.value(ignoringCancellation: false)
        #expect(session.runs.count == 1 && session.isClosed)
        link.close(DqliteError(.connectionClosed))
    }

    @Test func nodeHasASecondToReportTheOutcomeOfALateWrite() async throws {
        let loop = NIOAsyncTestingEventLoop()
        let link = self.link(on: loop)
        let requester = try self.open(0, on: link)
        let requests = try (0..<3).map { _ in try self.write(requester, timeout: .seconds(5)) }
        await loop.advanceTime(by: .seconds(5))
        #expect(self.storage.sessions.map(\.interrupts) == [1, 1, 1])
        self.storage.sessions[0].endInterrupted()
        var locked = EngineError(code: FailureCode.interrupted, message: "interrupted")
        locked.awaitedWriteLock = true
        self.storage.sessions[1].sink.failure(locked)
        await loop.advanceTime(by: .seconds(1))
        var errors: [DqliteError?] = []
        for request in requests { errors.append(await self.error(of: request)) }
        #expect(errors.map { $0?.code } == [.deadlineExceeded, .sqlite, .deadlineExceeded])
        #expect(errors.map { $0?.outcome } == [.notCommitted, .notCommitted, .unknown])
        #expect(errors[1]?.isBusy == true)
        link.close(DqliteError(.connectionClosed))
    }

    /// Several tasks can make the first read at the same time, and the node can end the session.
    @Test func localReaderKeepsOneConnection() async throws {
        let address = DqliteAddress.hostname("127.0.0.1", port: 1)
        let storage = FakeStorage(areSessionsOver: true)
        let client = DqliteClient(
            configuration: .init(seeds: [address], database: "test"), logger: Logger(label: "test")
        ) { LocalTransport(caller: Caller(node: .forTests(storage: storage), eventLoop: $2), limits: $1) }
        client.setMembers(own: address, others: [])
        let running = Task { await client.readers.run() }
        let options = DqliteCallOptions(timeout: .milliseconds(1), readConsistency: .local)
        for _ in 0..<100 {
            await withTaskGroup { group in
                for _ in 0..<4 {
                    group.addTask {
                        let rows = try? await client.query("SELECT 1", options: options)
                        #expect(rows == nil, "the node ends all sessions")
                    }
                }
            }
            #expect(storage.sessions.count { !$0.isClosed } <= 1)
        }
        running.cancel()
        await running.value
        #expect(!storage.sessions.isEmpty && storage.sessions.allSatisfy { $0.isClosed })
    }
}
