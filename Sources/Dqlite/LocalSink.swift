import DqliteEngine
import DqliteNode
import DqliteProtocol
import NIOCore
import Synchronization

/// Passes the engine's responses for one session to a ``LocalTransport``, without encoding them.
final class LocalSink: SessionSink {
    private struct State {
        var part = ByteBuffer()
        /// The size of a row that is too large, or `nil`.
        var rejectedRow: Int?
    }

    let session: ClientSession
    let slot: RequestScheduler.Slot
    let partLimit: Int
    private let transport: LocalTransport
    private let state = Mutex(State())

    init(session: ClientSession, slot: RequestScheduler.Slot, maximumRowSize: Int, transport: LocalTransport) {
        self.session = session
        self.slot = slot
        self.partLimit = maximumRowSize
        self.transport = transport
    }

    func result(_ response: ResultResponse) { self.transport.end(in: self.slot, with: .result(response)) }
    func statement(_ response: StatementResponse) { self.transport.end(in: self.slot, with: .statement(response)) }
    func empty() { self.transport.end(in: self.slot, with: .empty(EmptyResponse())) }

    func failure(_ error: EngineError) {
        self.transport.end(in: self.slot, with: error.response, rejectedRow: self.take().rejectedRow)
    }

    func write(atLeast capacity: Int, _ body: (UnsafeMutableRawBufferPointer) -> Int) {
        self.state.withLock { _ = $0.part.writeWithUnsafeMutableBytes(minimumWritableBytes: capacity, body) }
    }

    func discardPart() { _ = self.take() }

    func endPart(more: Bool) -> Bool {
        self.transport.add(self.take().part, isLast: !more, from: self.session, in: self.slot)
    }

    func blocked(bytesNeeded: Int) {
        self.state.withLock { $0.rejectedRow = bytesNeeded }
        self.session.interrupt()
    }

    private func take() -> State {
        self.state.withLock { state in
            defer { state = State() }
            return state
        }
    }
}
