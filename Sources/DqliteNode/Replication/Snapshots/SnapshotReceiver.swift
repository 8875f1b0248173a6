import DqliteEngine
import DqliteFraming
import DqliteProtocol
import DqliteRaft
import DqliteWire
import NIOCore

/// Receives a snapshot on a separate connection, and closes the connection afterwards.
///
/// The receiver handles one message at a time. It disconnects a sender that does not wait for the response to each
/// message.
final class SnapshotReceiver<Storage: SnapshotStorage>: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    /// Throws unless the node can give up its copy of a database that the sender has lost (rule 45). May block.
    typealias LossCheck = @Sendable (_ name: String, _ oldestUsableCopy: LogIndex) throws(SnapshotError) -> Void

    private enum State {
        case waitingForOffer
        /// The node is deciding whether to accept the offer.
        case deciding
        /// A disk thread is processing the latest message.
        case busy
        case receiving
        /// A disk thread is committing the snapshot, so it is too late to abandon it.
        case finishing
        case over
    }

    private let open: @Sendable (SnapshotOffer) throws(SnapshotError) -> Storage
    private let settings: SnapshotSettings
    private let threads: DiskThreads
    private let accept: @Sendable (SnapshotOffer, EventLoopPromise<Void>) -> Void
    private let checkLoss: LossCheck?
    private let completed: @Sendable (Result<Storage.Installation, SnapshotError>) -> Void
    private var processor: NIOSingleStepByteToMessageProcessor<SnapshotFrameDecoder>
    private var state = State.waitingForOffer
    /// The reason why the snapshot was abandoned, until it is reported.
    private var failure: SnapshotError?
    private var snapshot: Storage?
    private var lastIndex = LogIndex.zero
    private var context: ChannelHandlerContext?
    private var eventLoop: (any EventLoop)?
    private var timeout: Scheduled<Void>?

    /// - Parameters:
    ///   - open: Creates the storage for a snapshot that the node has accepted. May block on disk I/O.
    ///   - accept: Completes the promise if the node wants the snapshot. Otherwise, fails it with the reason.
    ///   - checkLoss: Decides about each database that the sender has lost. Without it, the receiver accepts no loss.
    ///   - completed: Called once, on the event loop, with the durable snapshot to install, or with an error after
    ///     the files are removed.
    init(
        settings: SnapshotSettings, threads: DiskThreads,
        open: @escaping @Sendable (SnapshotOffer) throws(SnapshotError) -> Storage,
        accept: @escaping @Sendable (SnapshotOffer, EventLoopPromise<Void>) -> Void, checkLoss: LossCheck? = nil,
        completed: @escaping @Sendable (Result<Storage.Installation, SnapshotError>) -> Void
    ) {
        self.open = open
        self.settings = settings
        self.threads = threads
        self.accept = accept
        self.checkLoss = checkLoss
        self.completed = completed
        self.processor = NIOSingleStepByteToMessageProcessor(
            SnapshotFrameDecoder(maximumChunkSize: settings.maximumChunkSize))
    }

    /// Abandons the snapshot, unless it is already being committed. Call this on the event loop.
    func cancel(because reason: String) { self.fail(SnapshotError(.cancelled, reason)) }

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        self.eventLoop = context.eventLoop
        self.awaitMessage()
    }

    func channelInactive(context: ChannelHandlerContext) {
        self.fail(SnapshotError(.connection, "the connection was closed"))
        context.fireChannelInactive()
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        self.fail(SnapshotError(.connection, "the connection was closed"))
        self.context = nil
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        self.fail(SnapshotError(.connection, "the connection failed: \(error)"))
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        if case .over = self.state { return }
        do {
            try self.processor.process(buffer: self.unwrapInboundIn(data)) { self.received($0) }
        } catch {
            self.fail(error as? SnapshotError ?? SnapshotError(.malformed, "\(error)"))
        }
    }

    // MARK: Messages

    private func received(_ message: SnapshotMessage) {
        switch (self.state, message) {
        case (.over, _): break
        case (_, .failed(let failure)): self.fail(SnapshotError(.peer, failure.message))
        case (.waitingForOffer, .begin(let begin)):
            do throws(SnapshotError) {
                self.decide(try SnapshotOffer(begin))
            } catch {
                self.fail(error)
            }
        case (.receiving, .file(let file)):
            let checkLoss = file.oldestUsableCopy > 0 ? self.checkLoss : nil
            self.write { snapshot throws(SnapshotError) in
                try snapshot.beginFile(file.name, size: file.size)
                try checkLoss?(file.name, LogIndex(file.oldestUsableCopy))
            }
        case (.receiving, .chunk(let offset, let bytes)):
            self.write { snapshot throws(SnapshotError) in
                try bytes.withReadableMemory { memory throws(SnapshotError) in
                    try snapshot.write(memory, at: offset)
                }
            }
        case (.receiving, .fileEnd(let end)):
            self.write { snapshot throws(SnapshotError) in
                try snapshot.endFile(intent: LogIndex(end.intent), digest: end.digest, definitions: end.definitions)
            }
        case (.receiving, .end(let end)): self.finish(LogIndex(end.newestIntent))
        default: self.fail(SnapshotError(.malformed, "the sender sent an unexpected message"))
        }
    }

    private func send(_ message: SnapshotMessage) {
        guard let context = self.context else { return }
        var buffer = context.channel.allocator.buffer(capacity: 64)
        // Encoding fails only if a string contains NUL. The only string is the message of a failure, from which NULs
        // are removed.
        guard (try? buffer.writeSnapshotMessage(message)) != nil else { return }
        context.writeAndFlush(self.wrapOutboundOut(buffer), promise: nil)
    }

    /// Sends a response and waits for the next message, up to the timeout.
    private func respond(_ message: SnapshotMessage) {
        self.state = .receiving
        self.send(message)
        self.awaitMessage()
    }

    private func awaitMessage() {
        self.timeout?.cancel()
        self.timeout = self.eventLoop?.assumeIsolated().scheduleTask(in: TimeAmount(self.settings.timeout)) {
            self.fail(SnapshotError(.connection, "the sender sent nothing for \(self.settings.timeout)"))
        }
    }

    private func stopTimeout() {
        self.timeout?.cancel()
        self.timeout = nil
    }

    // MARK: Steps

    private func decide(_ offer: SnapshotOffer) {
        guard let eventLoop = self.eventLoop else { return }
        self.state = .deciding
        self.stopTimeout()
        let decision = eventLoop.makePromise(of: Void.self)
        self.accept(offer, decision)
        decision.futureResult.assumeIsolated().whenComplete { result in
            // Report the failure only now. Otherwise, the node could accept the offer after the failure, and would wait
            // for the snapshot forever.
            guard self.state == .deciding else { return self.discard() }
            self.state = .receiving
            switch result {
            case .success: self.begin(offer, on: eventLoop)
            case .failure(let error):
                self.fail(error as? SnapshotError ?? SnapshotError(.rejected, "the snapshot was rejected: \(error)"))
            }
        }
    }

    private func begin(_ offer: SnapshotOffer, on eventLoop: any EventLoop) {
        self.lastIndex = offer.metadata.index
        self.state = .busy
        let made = self.threads.run(on: eventLoop) { [open = self.open] in try open(offer) }
        made.assumeIsolated().whenComplete { result in
            self.snapshot = try? result.get()
            // The snapshot may have been abandoned while its directory was being created.
            guard case .busy = self.state else { return self.discard() }
            self.state = .receiving
            switch result {
            case .success: self.respond(.accepted(SnapshotAccepted(chunkSize: UInt64(self.settings.maximumChunkSize))))
            case .failure(let error): self.fail(Self.error(error))
            }
        }
    }

    /// Changes the received files on a disk thread, and reports the progress to the sender.
    private func write(_ body: @escaping @Sendable (Storage) throws(SnapshotError) -> Void) {
        guard let snapshot = self.snapshot, let eventLoop = self.eventLoop else { return }
        self.state = .busy
        self.stopTimeout()
        let size = self.threads.run(on: eventLoop) {
            try body(snapshot)
            return snapshot.size
        }
        size.assumeIsolated().whenComplete { result in
            // The snapshot may have been abandoned while the disk thread was working.
            guard case .busy = self.state else { return self.discard() }
            switch result {
            case .success(let size):
                self.respond(.progress(SnapshotProgress(size: UInt64(size))))
            case .failure(let error):
                self.state = .receiving
                self.fail(Self.error(error))
            }
        }
    }

    private func finish(_ newestIntent: LogIndex) {
        guard let snapshot = self.snapshot, let eventLoop = self.eventLoop else { return }
        self.state = .finishing
        self.stopTimeout()
        let installation = self.threads.run(on: eventLoop) { try snapshot.finish(newestIntent: newestIntent) }
        installation.assumeIsolated().whenComplete { result in
            switch result {
            case .success(let installation):
                self.state = .over
                self.snapshot = nil
                self.send(.received(SnapshotReceived(lastIndex: self.lastIndex.rawValue)))
                self.context?.closeAfterWrites()
                self.completed(.success(installation))
            case .failure(let error):
                self.state = .receiving
                self.fail(Self.error(error))
            }
        }
    }

    // MARK: Failures

    private static func error(_ error: any Error) -> SnapshotError {
        error as? SnapshotError ?? SnapshotError(.cancelled, "the node is shutting down: \(error)")
    }

    private func fail(_ error: SnapshotError) {
        let state = self.state
        guard state != .over, state != .finishing else { return }
        self.state = .over
        self.stopTimeout()
        if error.code != .peer, error.code != .connection { self.send(.failed(SnapshotFailed(error))) }
        self.context?.closeAfterWrites()
        self.failure = error
        // Otherwise, the snapshot is discarded when the disk thread has finished, or when the node has decided.
        if state != .busy, state != .deciding { self.discard() }
    }

    /// Removes the files, and then reports the failure, so that the node can receive another snapshot at once.
    private func discard() {
        guard let error = self.failure.take() else { return }
        guard let snapshot = self.snapshot.take(), let eventLoop = self.eventLoop else {
            return self.completed(.failure(error))
        }
        self.threads.run(on: eventLoop) { snapshot.discard() }.whenComplete { [completed = self.completed] _ in
            completed(.failure(error))
        }
    }
}

extension SnapshotReceiver where Storage == IncomingSnapshot {
    /// Creates a receiver that stores the snapshot in a data directory.
    convenience init(
        directory: DataDirectory, settings: SnapshotSettings = .init(), threads: DiskThreads = .shared,
        space: SpaceLedger? = nil, step: @escaping InstallationStepHook = { _ in },
        accept: @escaping @Sendable (SnapshotOffer, EventLoopPromise<Void>) -> Void,
        completed: @escaping @Sendable (Result<SnapshotInstallation, SnapshotError>) -> Void
    ) {
        let limit = settings.maximumDatabases
        self.init(
            settings: settings, threads: threads,
            open: { offer throws(SnapshotError) in
                try IncomingSnapshot(
                    in: directory, metadata: offer.metadata, maximumDatabases: limit, size: offer.size, space: space,
                    step: step)
            }, accept: accept, completed: completed)
    }
}
