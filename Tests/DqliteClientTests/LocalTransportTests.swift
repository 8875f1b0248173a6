import DqliteFraming
import DqliteProtocol
import Logging
import NIOCore
import NIOEmbedded
import Synchronization
import Testing

@testable import DqliteClient

/// Tests requests to a node in the same process.
@Suite struct LocalTransportTests {
    private func transport(_ node: FakeLocalNode, _ loop: EmbeddedEventLoop) -> LocalTransport {
        var configuration = DqliteConnectionConfiguration()
        configuration.maximumQueuedRequests = 32
        return LocalTransport(node: node, limits: ConnectionLimits(configuration), eventLoop: loop)
    }

    private func submit(
        _ body: Request.Body, to transport: LocalTransport, id: UInt64, session: UInt64 = 0
    ) -> Completion<ReceivedResponse> {
        var bytes = ByteBuffer()
        bytes.writeEnvelope(Request(requestID: id, sessionID: session, body: body))
        let completion = Completion<ReceivedResponse>()
        let request = OutgoingRequest(
            id: id, bytes: bytes, responseKind: .result, canBeInterrupted: true, mayWrite: true,
            sessionID: session)
        transport.submit(request, reply: .response(completion))
        return completion
    }

    /// While a session is being opened, the transport can close.
    @Test func sessionThatOpensDuringCloseIsClosed() async throws {
        let node = FakeLocalNode()
        let transport = self.transport(node, EmbeddedEventLoop())
        _ = try await self.submit(.open(OpenRequest(name: "test")), to: transport, id: 2).wait {}.get()
        _ = self.submit(.execSQL(ExecSQLRequest(sql: "A")), to: transport, id: 4)
        node.whileOpening.withLock { $0 = { transport.close(DqliteError(.connectionClosed)) } }
        let response = await self.submit(.execSQL(ExecSQLRequest(sql: "B")), to: transport, id: 6).wait {}
        #expect((try? response.get()) == nil)
        #expect(node.counts.opened == 2 && node.counts.open == 0)
    }

    /// While a session is being opened, other requests can open more sessions.
    @Test func sessionsWithoutStateAreLimited() async throws {
        let node = FakeLocalNode()
        let transport = self.transport(node, EmbeddedEventLoop())
        _ = try await self.submit(.open(OpenRequest(name: "test")), to: transport, id: 2).wait {}.get()
        _ = self.submit(.execSQL(ExecSQLRequest(sql: "A")), to: transport, id: 4)
        node.whileOpening.withLock {
            $0 = {
                let id = UInt64(4 + 2 * node.counts.opened)
                _ = self.submit(.execSQL(ExecSQLRequest(sql: "B")), to: transport, id: id)
            }
        }
        _ = self.submit(.execSQL(ExecSQLRequest(sql: "C")), to: transport, id: 1000)
        #expect(node.counts.opened == 32)
        transport.close(DqliteError(.connectionClosed))
        #expect(node.counts.open == 0)
    }

    /// If the canceled request ends in the meantime, the next one must not start before the node has been told to
    /// interrupt the first. Otherwise, the node could interrupt the next one.
    @Test func cancellationInterruptsOnlyCanceledRequest() async throws {
        let node = FakeLocalNode()
        let transport = self.transport(node, EmbeddedEventLoop())
        _ = try await self.submit(.open(OpenRequest(name: "test")), to: transport, id: 2, session: 1).wait {}.get()
        _ = self.submit(.execSQL(ExecSQLRequest(sql: "A")), to: transport, id: 4, session: 1)
        _ = self.submit(.execSQL(ExecSQLRequest(sql: "B")), to: transport, id: 6, session: 1)
        node.endsInterruptedRequests.withLock { $0 = true }
        transport.cancel(4)
        #expect(node.counts.run == 2 && node.counts.runDuringInterrupt == 0)
        transport.close(DqliteError(.connectionClosed))
    }

    /// Several tasks can make the first read at the same time, and the node can end the session.
    @Test func localReaderKeepsOneConnection() async throws {
        let node = FakeLocalNode()
        let address = DqliteAddress.hostname("127.0.0.1", port: 1)
        let client = DqliteClient(
            configuration: .init(seeds: [address], database: "test"), logger: Logger(label: "test")
        ) { _ in node }
        let reader = LocalReader(client: client)
        for _ in 0..<100 {
            await withTaskGroup { group in
                for _ in 0..<4 {
                    group.addTask {
                        let rows = try? await reader.query(
                            "SELECT 1", at: address, options: .defaults, file: #fileID, line: #line)
                        #expect(rows == nil, "the node ends all sessions")
                    }
                }
            }
            #expect(node.counts.open <= 1)
            await reader.close()
            #expect(node.counts.open == 0)
        }
    }
}

/// A node that never responds to writes, and that ends the session of each read.
private final class FakeLocalNode: LocalNode {
    struct Counts {
        var opened = 0
        var open = 0
        var run = 0
        /// The number of requests that began while their session was being interrupted.
        var runDuringInterrupt = 0
    }

    /// Called once for each session, while it is being opened.
    let whileOpening = Mutex<(@Sendable () -> Void)?>(nil)
    /// Whether a write ends when it is interrupted.
    let endsInterruptedRequests = Mutex(false)
    private let state = Mutex(Counts())

    var appliedIndex: UInt64 { 0 }
    var counts: Counts { self.state.withLock { $0 } }

    func openSession(
        database _: String, isStateless _: Bool, needsLeader _: Bool
    ) -> Result<any LocalSession, LocalFailure> {
        self.state.withLock {
            $0.opened += 1
            $0.open += 1
        }
        self.whileOpening.withLock { $0 }?()
        return .success(Session(node: self))
    }

    func respond(to _: Request.Body, completion _: @escaping @Sendable (Response.Body) -> Void) {}

    private final class Session: LocalSession {
        private let node: FakeLocalNode
        private let receiver = Mutex<(any LocalReceiver)?>(nil)
        private let isInterrupting = Mutex(false)

        init(node: FakeLocalNode) { self.node = node }

        func opened() -> DatabaseResponse { DatabaseResponse() }
        func read(_: DqliteQuery, sizeLimit _: Int) -> RowMemory? { nil }

        func run(_ request: LocalRequest, for receiver: any LocalReceiver) {
            let isInterrupting = self.isInterrupting.withLock { $0 }
            self.node.state.withLock { counts in
                counts.run += 1
                if isInterrupting { counts.runDuringInterrupt += 1 }
            }
            guard request.kind == .querySQL else { return self.receiver.withLock { $0 = receiver } }
            receiver.end(with: .failure(FailureResponse(code: FailureCode.abort, message: "", outcome: .notCommitted)))
        }

        func resume() {}

        func interrupt() {
            guard self.node.endsInterruptedRequests.withLock({ $0 }) else { return }
            self.isInterrupting.withLock { $0 = true }
            self.receiver.withLock { $0.take() }?.end(with: done)
            self.isInterrupting.withLock { $0 = false }
        }

        func close(completion: @escaping @Sendable () -> Void) {
            self.node.state.withLock { $0.open -= 1 }
            completion()
        }
    }
}
