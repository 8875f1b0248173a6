import DqliteEngine
import DqliteLog
import DqliteProtocol
package import DqliteRaft
import DqliteThreads
import Logging
package import NIOCore
import Synchronization

/// Sends snapshots to lagging members, and receives and installs them when this node lags.
package final class Snapshots: Sendable {
    /// A snapshot that is being sent.
    private struct Transfer {
        var target: NodeID
        /// The closure that cancels the transfer, or `nil` if there is no connection yet.
        var cancel: (@Sendable () -> Void)?
        /// Whether the log no longer has the entries that follow the snapshot.
        var isDropped = false
    }

    private struct State {
        weak var member: (any SnapshotMember)?
        /// The running transfers by stream number, at most one for each target.
        var transfers: [UInt64: Transfer] = [:]
        var lastStream: UInt64 = 0
        /// The snapshot that is being received.
        var incoming: (term: Term, cancel: @Sendable () -> Void)?
        /// The files of that snapshot, until they are installed or discarded.
        var received: (files: IncomingSnapshot, work: RunningWork)?
    }

    private let state = Mutex(State())
    private let settings: SnapshotSettings
    private let senders: any SnapshotThreads
    private let installers: any SnapshotThreads
    private let disk: DiskThreads
    private let step: InstallationStepHook

    convenience init() {
        self.init(settings: .init(), senders: ThreadOwner(), installers: ThreadOwner(), disk: .shared) { _ in }
    }

    package init(
        settings: SnapshotSettings, senders: any SnapshotThreads, installers: any SnapshotThreads, disk: DiskThreads,
        step: @escaping InstallationStepHook
    ) {
        self.settings = settings
        self.senders = senders
        self.installers = installers
        self.disk = disk
        self.step = step
    }

    package func serve(_ member: any SnapshotMember) { self.state.withLock { $0.member = member } }

    /// Waits for an installation, which replaces the engine, and for the threads that send. Starts no others.
    func stop(closeEngine: () -> Void) {
        self.installers.join {}
        self.senders.join(interrupt: closeEngine)
    }

    /// Whether this node is sending a snapshot to a member.
    var isSending: Bool { self.state.withLock { !$0.transfers.isEmpty } }

    /// The progress of the snapshot that this node receives or installs.
    var report: WorkReport? {
        guard var received = self.state.withLock({ $0.received }) else { return nil }
        received.work.done = received.files.size
        return received.work.report
    }

    // MARK: Sending

    /// Sends a snapshot to a member that needs entries which the log no longer has.
    func needed(by node: NodeID) {
        let job = self.state.withLock { state -> (any SnapshotMember, UInt64)? in
            guard let member = state.member, !state.transfers.values.contains(where: { $0.target == node }) else {
                return nil
            }
            state.lastStream += 1
            state.transfers[state.lastStream] = Transfer(target: node)
            return (member, state.lastStream)
        }
        guard let (member, stream) = job else { return }
        if !self.senders.start({ self.send(to: node, stream: stream, member) }), !self.senders.isClosed {
            self.ended(node, stream: stream, member, .failure(SnapshotError(.cancelled, "cannot start a thread")))
        }
    }

    private func send(to node: NodeID, stream: UInt64, _ member: any SnapshotMember) {
        // Read the term now. Later, the node may be in a term in which it is not the leader.
        let term = member.driver.view.term
        do {
            // From here on, the log keeps the entries that the receiver will need.
            let (start, source) = try member.beginSnapshot {
                member.driver.append(.stream(stream, start: $0))
            }
            member.driver.logger.notice(
                "Sending a snapshot to a lagging member",
                metadata: ["dqlite.peer": "\(node)", "dqlite.bytes": "\(source.size)", "dqlite.index": "\(start)"])
            let metadata = try member.driver.log.metadata(at: start)
            let terms: TermTable = member.driver.inspect { $0.raft.terms }
            try member.connect(to: node).flatMap { channel in
                member.greeter.greet(channel, expecting: node.rawValue)
            }.flatMapThrowing { channel in
                let sender = SnapshotSender(
                    source: source, term: term, metadata: metadata, terms: terms, settings: self.settings,
                    threads: self.disk
                ) { self.ended(node, stream: stream, member, $0) }
                try channel.pipeline.syncOperations.addHandler(sender)
                let bound = NIOLoopBound(sender, eventLoop: channel.eventLoop)
                self.began(stream) {
                    channel.eventLoop.execute {
                        bound.value.cancel(because: "the log no longer has the entries that follow the snapshot")
                    }
                }
            }.whenFailure { error in
                self.ended(node, stream: stream, member, .failure(SnapshotError(.connection, "\(error)")))
            }
        } catch {
            self.ended(node, stream: stream, member, .failure(SnapshotError(.engine, error.printableMessage)))
        }
    }

    private func began(_ stream: UInt64, cancel: @escaping @Sendable () -> Void) {
        let isDropped = self.state.withLock { state in
            state.transfers[stream]?.cancel = cancel
            return state.transfers[stream]?.isDropped ?? true
        }
        if isDropped { cancel() }
    }

    /// Cancels the transfer of a snapshot that is useless, because the log no longer has the entries that follow it.
    func dropped(_ stream: UInt64) {
        let cancel = self.state.withLock { state in
            state.transfers[stream]?.isDropped = true
            return state.transfers[stream]?.cancel
        }
        cancel?()
    }

    private func ended(
        _ node: NodeID, stream: UInt64, _ member: any SnapshotMember, _ result: Result<Void, SnapshotError>
    ) {
        let succeeded: Bool
        switch result {
        case .success:
            succeeded = true
            member.driver.logger.notice("Sent a snapshot to a member", metadata: ["dqlite.peer": "\(node)"])
        case .failure(let error):
            succeeded = false
            member.driver.logger.warning(
                "Cannot send a snapshot to a member; retrying while it lags",
                metadata: ["dqlite.peer": "\(node)", "error": "\(error)"])
        }
        self.state.withLock { $0.transfers[stream] = nil }
        member.driver.append(.snapshotSent(node, succeeded: succeeded))
        // From here on, the log keeps entries for the member as for every other follower.
        member.driver.append(.stream(stream, start: nil))
    }

    // MARK: Receiving

    /// Returns the handler that receives a snapshot from a node.
    package func receiver(from node: NodeID, _ member: any SnapshotMember) -> any ChannelHandler {
        let reception = Reception()
        let accept = { @Sendable (offer: SnapshotOffer, decision: EventLoopPromise<Void>) in
            let eventLoop = decision.futureResult.eventLoop
            let request = InstallSnapshot(term: offer.term, snapshot: offer.metadata, terms: offer.terms)
            member.driver.append(
                .offer(request, from: node) { isWanted in
                    guard isWanted else {
                        return decision.fail(SnapshotError(.rejected, "the node does not need the snapshot"))
                    }
                    reception.isWanted.store(true, ordering: .releasing)
                    let cancel: @Sendable () -> Void = {
                        eventLoop.execute { reception.receiver?.cancel(because: "the cluster has a newer term") }
                    }
                    self.state.withLock { $0.incoming = (offer.term, cancel) }
                    member.driver.logger.notice(
                        "Receiving a snapshot, because this node lags behind the leader's log",
                        metadata: ["dqlite.peer": "\(node)", "dqlite.bytes": "\(offer.size)"])
                    decision.succeed(())
                })
        }
        let open = { @Sendable (offer: SnapshotOffer) throws(SnapshotError) in
            let files = try IncomingSnapshot(
                in: member.directory, metadata: offer.metadata, maximumDatabases: self.settings.maximumDatabases,
                size: offer.size, space: member.driver.space, step: self.step)
            self.state.withLock { $0.received = (files, RunningWork(.snapshot, total: Int(clamping: offer.size))) }
            return files
        }
        let receiver = SnapshotReceiver(settings: self.settings, threads: self.disk, open: open, accept: accept) {
            name, oldest throws(SnapshotError) in
            try member.checkLoss(of: DatabaseKey(name), on: node, oldestUsableCopy: oldest)
        } completed: { result in
            switch result {
            case .success(let installation):
                // If the member has ended, the next start finds the snapshot and installs it.
                if !self.installers.start({ self.install(installation, member) }), !self.installers.isClosed {
                    member.driver.delegate.failed(DqliteNodeError(.engine, "cannot start a thread"))
                }
            case .failure(let error):
                if reception.isWanted.load(ordering: .acquiring) {
                    _ = self.state.withLock { $0.received.take() }
                    member.driver.logger.warning("Cannot receive the snapshot", metadata: ["error": "\(error)"])
                    member.driver.append(.snapshotFailed)
                }
            }
        }
        reception.receiver = receiver
        return receiver
    }

    /// Stops receiving a snapshot from the leader of an earlier term, unless it is complete.
    func abandon(before term: Term) {
        self.state.withLock { $0.incoming?.term ?? term < term ? $0.incoming.take() : nil }?.cancel()
    }

    /// Replaces the databases and the log with the received snapshot. Blocks on disk I/O.
    private func install(_ installation: SnapshotInstallation, _ member: any SnapshotMember) {
        defer { _ = self.state.withLock { $0.received.take() } }
        member.driver.prepareForInstallation()
        member.driver.applier.release()
        member.closeEngine()
        #if PlantedDefects
            let installation =
                member.driver.defect == .snapshotWithoutIntent ? installation.withoutIntents : installation
        #endif
        do {
            let outcome = try installation.install(into: member.driver.log)
            guard outcome == .installed else {
                throw SnapshotError(.rejected, "the log of this node already extends beyond the snapshot")
            }
            let index = installation.metadata.index
            let engine = try member.openEngine(applied: index)
            member.driver.append(.snapshotInstalled(installation.metadata))
            member.driver.applier.use(engine, applied: index)
            member.driver.logger.notice("Installed a snapshot", metadata: ["dqlite.index": "\(index)"])
        } catch {
            member.driver.delegate.failed(DqliteNodeError(.engine, "cannot install a snapshot", error))
        }
    }
}

extension MemberLog {
    /// Returns the metadata of a snapshot whose files contain all entries up to `index`.
    fileprivate func metadata(at index: LogIndex) throws -> SnapshotMetadata {
        guard let term = self.term(of: index),
            let stored = self.status.configurations.last(where: { $0.index <= index })
        else { throw SnapshotError(.engine, "the log has no term or configuration for entry \(index)") }
        return SnapshotMetadata(
            index: index, term: term, configuration: try Configuration(decoding: stored.data),
            configurationIndex: stored.index)
    }
}

/// The state of a connection on which a snapshot is offered.
///
/// @unchecked: only the event loop of the connection uses `receiver`.
private final class Reception: @unchecked Sendable {
    let isWanted = Atomic(false)
    weak var receiver: SnapshotReceiver<IncomingSnapshot>?
}
