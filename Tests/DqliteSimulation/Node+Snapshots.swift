import DqliteLog
import DqliteNode
import DqliteRaft
import NIOCore

/// A Raft snapshot that a leader sends.
struct OutgoingSnapshot {
    var number: UInt64
    var peer: NodeID
    var source: any SnapshotSource
    /// Whether the peer has accepted the offer.
    var isAccepted = false
    var pieces: [SnapshotPiece] = []
}

/// Raft snapshots: the database files that a leader sends to a lagging member (rule 25).
extension Node {
    /// How long a node waits for the next message about a snapshot.
    private static let timeout = VirtualTime.seconds(2)

    func receive(_ message: SnapshotMessage, from sender: NodeID) {
        switch message {
        case .offer(let offer): self.receive(offer, from: sender)
        case .accepted(let number): self.readSnapshot(number)
        case .content(let number, let pieces): self.store(pieces, number, from: sender)
        case .ended(let number, let succeeded): self.endSnapshot(number, succeeded: succeeded)
        }
    }

    // MARK: Sending

    func beginSnapshot(to peer: NodeID) {
        guard !self.outgoingSnapshots.contains(where: { $0.peer == peer }) else { return }
        self.cluster.counter += 1
        let number = self.cluster.counter
        guard !self.isInstalling, !self.hasDamagedModel, let (start, source) = self.database.beginSnapshot(),
            let term = self.storage.term(at: start),
            let configuration = self.storage.configurations.last(where: { $0.index <= start })
        else { return self.handle(.snapshotSent(peer, succeeded: false)) }
        self.cluster.checks.count("snapshots offered")
        self.handle(.stream(number, start: start))
        self.outgoingSnapshots.append(OutgoingSnapshot(number: number, peer: peer, source: source))
        let metadata = SnapshotMetadata(
            index: start, term: term, configuration: configuration.configuration,
            configurationIndex: configuration.index)
        if let connections = self.connections {
            return connections.sendSnapshot(number, from: source, metadata, to: peer)
        }
        let offer = SnapshotMessage.Offer(number: number, term: self.core.raft.term, metadata: metadata)
        self.send(.snapshot(.offer(offer)), to: peer)
        self.after(Self.timeout) {
            if self.outgoingSnapshots.contains(where: { $0.number == number && !$0.isAccepted }) {
                self.endSnapshot(number, succeeded: false)
            }
        }
    }

    /// Reads the next piece of the files. Checkpoints can change the files between reads.
    private func readSnapshot(_ number: UInt64) {
        self.after(.milliseconds(1)...(.milliseconds(20))) {
            guard let index = self.outgoingSnapshots.firstIndex(where: { $0.number == number }) else { return }
            do {
                self.outgoingSnapshots[index].isAccepted = true
                let piece = try self.outgoingSnapshots[index].source.next(maximumSize: self.database.chunkSize)
                self.outgoingSnapshots[index].pieces.append(piece)
                guard case .end = piece else { return self.readSnapshot(number) }
                let snapshot = self.outgoingSnapshots[index]
                self.send(.snapshot(.content(number, snapshot.pieces)), to: snapshot.peer)
                self.after(Self.timeout) { self.endSnapshot(number, succeeded: false) }
            } catch {
                self.trace("cannot send a snapshot: \(error)")
                self.endSnapshot(number, succeeded: false)
            }
        }
    }

    /// Ends a transfer, if it has not ended yet.
    func endSnapshot(_ number: UInt64, succeeded: Bool) {
        guard let index = self.outgoingSnapshots.firstIndex(where: { $0.number == number }) else { return }
        let snapshot = self.outgoingSnapshots.remove(at: index)
        self.cluster.checks.count(succeeded ? "snapshots sent" : "snapshots not sent")
        self.handle(.snapshotSent(snapshot.peer, succeeded: succeeded))
        self.handle(.stream(number, start: nil))
    }

    /// Cancels a transfer, because the log no longer has the entries that follow the snapshot.
    func abandonSnapshot(_ number: UInt64) {
        self.cluster.checks.count("snapshots abandoned")
        self.connections?.cancelSnapshot(number)
        self.endSnapshot(number, succeeded: false)
    }

    // MARK: Receiving

    private func receive(_ offer: SnapshotMessage.Offer, from sender: NodeID) {
        self.handle(
            .offer(offer.term, offer.metadata, from: sender) { isWanted in
                guard isWanted else { return self.send(.snapshot(.ended(offer.number, succeeded: false)), to: sender) }
                self.expected = offer
                self.send(.snapshot(.accepted(offer.number)), to: sender)
                self.after(Self.timeout * 2) {
                    guard self.expected?.number == offer.number else { return }
                    self.expected = nil
                    self.handle(.snapshotFailed)
                }
            })
    }

    /// Stops waiting for a snapshot from the leader of an earlier term.
    func abandonReception(before term: Term) {
        self.connections?.cancelReception(before: term)
        guard let offer = self.expected, offer.term < term else { return }
        self.cluster.checks.count("snapshots replaced")
        self.expected = nil
        self.after(.zero) { self.handle(.snapshotFailed) }
    }

    /// Stores a received snapshot, and then installs it. The databases remain in use until the installation starts.
    private func store(_ pieces: [SnapshotPiece], _ number: UInt64, from sender: NodeID) {
        guard let offer = self.expected, offer.number == number,
            let received = try? ReceivedSnapshot(offer.metadata, in: self.host.files, defect: self.cluster.defect)
        else { return self.send(.snapshot(.ended(number, succeeded: false)), to: sender) }
        self.expected = nil
        self.cluster.checks.count("snapshots received")
        self.cluster.checks.installing(offer.metadata, on: self.id)
        self.write(pieces[...], to: received, at: 0) { result in
            switch result {
            case .success(let snapshot):
                self.send(.snapshot(.ended(number, succeeded: true)), to: sender)
                self.install(snapshot)
            case .failure(let error) where error.code == .disk: self.fail("\(error)")
            case .failure(let error):
                self.trace("cannot receive a snapshot: \(error)")
                received.discard()
                self.send(.snapshot(.ended(number, succeeded: false)), to: sender)
                self.handle(.snapshotFailed)
            }
        }
    }

    private func write(
        _ pieces: ArraySlice<SnapshotPiece>, to received: ReceivedSnapshot, at offset: Int,
        then: @escaping (Result<DatabaseFiles.Snapshot, SnapshotError>) -> Void
    ) {
        let piece = pieces[pieces.startIndex]
        self.work(on: .snapshot) {
            Result { () throws(SnapshotError) -> DatabaseFiles.Snapshot? in
                switch piece {
                case .file(let name, let size): try received.beginFile(name, size: UInt64(size))
                case .bytes(let bytes): try received.write(bytes.withUnsafeReadableBytes { Array($0) }, at: offset)
                case .fileEnd(let intent, let digest): try received.endFile(intent: intent, digest: digest)
                case .end(let newestIntent): return try received.finish(newestIntent: newestIntent)
                }
                return nil
            }
        } then: { result in
            switch result {
            case .success(let snapshot?): then(.success(snapshot))
            case .success(nil):
                let next = if case .bytes(let bytes) = piece { offset + bytes.readableBytes } else { 0 }
                self.write(pieces.dropFirst(), to: received, at: next, then: then)
            case .failure(let error): then(.failure(error))
            }
        }
    }

    /// Performs disk operations in order.
    private func perform(_ steps: [() throws -> Void], on queue: IOQueue, then: @escaping () -> Void) {
        guard let step = steps.first else { return then() }
        self.work(on: queue) {
            Result { try step() }
        } then: { result in
            guard case .success = result else { return self.fail("cannot store a snapshot") }
            self.perform(Array(steps.dropFirst()), on: queue, then: then)
        }
    }

    // MARK: Installing

    /// Replaces the databases and the log of this node with a received snapshot, like a real node.
    func install(_ snapshot: DatabaseFiles.Snapshot) {
        let hasRecord = self.cluster.defect != .snapshotWithoutRecord
        self.isInstalling = true
        self.host.installs(through: snapshot.intent)
        self.handle(.installing)
        self.database.prepareForInstall()
        self.whenIdle {
            let plan = snapshot.plan(for: self.storage.log)
            guard !plan.isOutdated else {
                return self.cluster.checks.report("node \(self.id) installs a snapshot that it does not need")
            }
            self.perform(plan.steps.filter { hasRecord || $0 != .removeRecord }[...], of: snapshot)
        }
    }

    /// Runs a closure once this node is writing neither its database file nor its term and vote.
    private func whenIdle(_ body: @escaping () -> Void) {
        if self.inProgress[IOQueue.file.rawValue] == nil, !self.isSaving { return body() }
        self.after(.milliseconds(1)) { self.whenIdle(body) }
    }

    private func perform(_ steps: ArraySlice<InstallationPlan.Step>, of snapshot: DatabaseFiles.Snapshot) {
        guard let step = steps.first else { return self.installed(snapshot) }
        let files = self.host.files
        let next = { self.perform(steps.dropFirst(), of: snapshot) }
        switch step {
        case .saveTerm(let term):
            self.perform([{ try self.storage.log.save(HardState(term: term)) }], on: .term, then: next)
        case .changeLog(let change):
            self.offers.append(
                LogOffer { log, ticket throws(LogError) in
                    try log.offer(change, ticket: ticket)
                } then: {
                    next()
                } rejected: {
                    self.fail("cannot install a snapshot")
                })
        case .replaceFiles: self.perform([{ try files.install(snapshot) }], on: .file, then: next)
        case .removeRecord: self.perform([{ try files.removeSnapshotRecord() }], on: .file, then: next)
        }
    }

    private func installed(_ snapshot: DatabaseFiles.Snapshot) {
        self.handle(.snapshotInstalled(snapshot.metadata))
        guard (try? self.database.install(snapshot)) != nil else { return self.fail("cannot open the database") }
        self.isInstalling = false
        self.trace("installed a snapshot at entry \(snapshot.metadata.index), complete at \(snapshot.intent)")
        self.cluster.checks.count("snapshots installed")
        if snapshot.intent > snapshot.metadata.index { self.cluster.checks.count("snapshots with newer files") }
        self.database.check()
    }

    /// Finishes an installation that a crash interrupted after the snapshot was recorded.
    static func install(
        _ snapshot: DatabaseFiles.Snapshot, _ log: inout SteppedLog, _ files: DatabaseFiles
    ) throws {
        for step in snapshot.plan(for: log).steps {
            switch step {
            case .saveTerm(let term): try log.save(HardState(term: term))
            case .changeLog(let change):
                try log.offerNow { (log) throws(LogError) in try log.offer(change, ticket: 0) }
            case .replaceFiles: try files.install(snapshot)
            case .removeRecord: try files.removeSnapshotRecord()
            }
        }
    }
}

extension DatabaseFiles.Snapshot {
    fileprivate func plan(for log: SteppedLog) -> InstallationPlan {
        InstallationPlan(
            for: self.metadata,
            databases: Dictionary(uniqueKeysWithValues: self.files.map { (DatabaseKey($0.name), $0.intent) }),
            digests: Dictionary(uniqueKeysWithValues: self.files.map { (DatabaseKey($0.name), $0.digest) }),
            log: log.status,
            term: log.term(of: self.metadata.index), savedTerm: log.hardState.term)
    }
}

extension SteppedLog {
    fileprivate mutating func offer(
        _ change: InstallationPlan.LogChange, ticket: UInt64
    ) throws(LogError) -> Bool {
        switch change {
        case .reset(let index, let term): try self.truncate(after: index, term: term, ticket: ticket)
        case .saveConfiguration(let configuration): try self.save(configuration, ticket: ticket)
        case .saveCheckpoint(let database, let progress):
            try self.saveCheckpoint(of: database, progress, ticket: ticket)
        }
    }
}
