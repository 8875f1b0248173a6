import DqliteProtocol
import DqliteRaft
import NIOCore

/// The state of a sender, which waits for the response to each message before it sends the next one.
struct SnapshotSenderMachine {
    enum Action: Hashable {
        case none
        case send(SnapshotMessage)
        /// Read the next piece, which may have at most `maximumSize` bytes.
        case read(maximumSize: Int)
        case pause(Duration)
        case succeed
        case fail(SnapshotError)
    }

    private enum State {
        case offered
        case reading
        /// Waits for the response to a message. If the message was a chunk, `chunkAt` is the time at which it was sent.
        case sent(chunkAt: NIODeadline?)
        case pausing
        case finishing
        case over
    }

    private let settings: SnapshotSettings
    private let lastIndex: LogIndex
    private var state = State.offered
    private var chunkSize: Int
    /// The offset in the current file.
    private var offset: UInt64 = 0
    private(set) var bytesSent: UInt64 = 0

    init(settings: SnapshotSettings, lastIndex: LogIndex) {
        self.settings = settings
        self.lastIndex = lastIndex
        self.chunkSize = settings.chunkSize
    }

    var isOver: Bool { if case .over = self.state { true } else { false } }

    /// Receives the piece that was read, or an error.
    mutating func read(_ result: Result<SnapshotPiece, SnapshotError>, now: NIODeadline) -> Action {
        guard case .reading = self.state else { return .none }
        switch result {
        case .failure(let error): return self.fail(error)
        case .success(.file(let name, let size, let oldestUsableCopy)):
            self.offset = 0
            self.state = .sent(chunkAt: nil)
            var file = SnapshotFile(size: UInt64(size), name: name)
            file.oldestUsableCopy = oldestUsableCopy?.rawValue ?? 0
            return .send(.file(file))
        case .success(.bytes(let bytes)):
            let offset = self.offset
            self.offset += UInt64(bytes.readableBytes)
            self.bytesSent += UInt64(bytes.readableBytes)
            self.state = .sent(chunkAt: now)
            return .send(.chunk(offset: offset, bytes))
        case .success(.fileEnd(let intent, let digest, let definitions)):
            self.state = .sent(chunkAt: nil)
            var end = SnapshotFileEnd(intent: intent.rawValue)
            end.digest = digest
            end.definitions = definitions
            return .send(.fileEnd(end))
        case .success(.end(let newestIntent)):
            self.state = .finishing
            return .send(.end(SnapshotEnd(newestIntent: newestIntent.rawValue)))
        }
    }

    mutating func received(_ message: SnapshotMessage, now: NIODeadline) -> Action {
        switch (self.state, message) {
        case (.over, _): return .none
        case (_, .failed(let failure)): return self.fail(SnapshotError(.peer, failure.message))
        case (.offered, .accepted(let accepted)):
            guard accepted.chunkSize > 0 else {
                return self.fail(SnapshotError(.malformed, "the receiver accepts only empty chunks"))
            }
            self.chunkSize = min(self.chunkSize, Int(clamping: accepted.chunkSize))
            return self.readNext()
        case (.sent(let chunkAt), .progress(let progress)):
            guard progress.size == self.bytesSent else {
                return self.fail(
                    SnapshotError(
                        .malformed, "the receiver reports \(progress.size) bytes, but \(self.bytesSent) were sent"))
            }
            guard let chunkAt else { return self.readNext() }
            let pause = self.settings.pause(Duration(now - chunkAt))
            guard pause > .zero else { return self.readNext() }
            self.state = .pausing
            return .pause(pause)
        case (.finishing, .received(let received)):
            guard received.lastIndex == self.lastIndex.rawValue else {
                return self.fail(SnapshotError(.malformed, "the receiver has confirmed a different snapshot"))
            }
            self.state = .over
            return .succeed
        default: return self.fail(SnapshotError(.malformed, "the receiver sent an unexpected message"))
        }
    }

    mutating func pauseEnded() -> Action {
        guard case .pausing = self.state else { return .none }
        return self.readNext()
    }

    private mutating func readNext() -> Action {
        self.state = .reading
        return .read(maximumSize: self.chunkSize)
    }

    /// Ends the transfer with an error.
    mutating func fail(_ error: SnapshotError) -> Action {
        guard !self.isOver else { return .none }
        self.state = .over
        return .fail(error)
    }
}
