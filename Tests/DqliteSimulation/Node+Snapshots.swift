import DqliteLog
import DqliteNode
import DqliteRaft

/// A Raft snapshot that a leader sends.
struct OutgoingSnapshot {
    var number: UInt64
    var peer: NodeID
    /// The source of the file's contents. Its `start` is the index up to which the file is complete (X0 of rule 25).
    var source: any SnapshotReader
    /// Whether the peer has accepted the offer.
    var isAccepted = false
    var content: [UInt8] = []
}

/// Raft snapshots: the database file that a leader sends to a lagging member (rule 25).
extension Node {
    /// How long a node waits for the next message about a snapshot.
    private static let timeout = VirtualTime.seconds(2)

    func receive(_ message: SnapshotMessage, from sender: NodeID) {
        switch message {
        case .offer(let offer): self.receive(offer, from: sender)
        case .accepted(let number): self.readSnapshot(number)
        case .content(let number, let content, let intent, let digest):
            self.store(content, intent: intent, digest: digest, number, from: sender)
        case .ended(let number, let succeeded): self.endSnapshot(number, succeeded: succeeded)
        }
    }

    // MARK: Sending

    func beginSnapshot(to peer: NodeID) {
        guard !self.outgoingSnapshots.contains(where: { $0.peer == peer }) else { return }
        self.cluster.counter += 1
        let number = self.cluster.counter
        guard !self.isInstalling, !self.hasDamagedModel, let source = self.database.beginSnapshot(),
            let term = self.storage.term(at: source.start),
            let configuration = self.storage.configurations.last(where: { $0.index <= source.start })
        else { return self.handle(.snapshotSent(peer, succeeded: false)) }
        self.cluster.checks.count("snapshots offered")
        self.handle(.stream(number, start: source.start))
        self.outgoingSnapshots.append(OutgoingSnapshot(number: number, peer: peer, source: source))
        let metadata = SnapshotMetadata(
            index: source.start, term: term, configuration: configuration.configuration,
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

    /// Reads the next chunk of the file. Checkpoints can change the file between reads.
    private func readSnapshot(_ number: UInt64) {
        self.after(.milliseconds(1)...(.milliseconds(20))) {
            guard let index = self.outgoingSnapshots.firstIndex(where: { $0.number == number }) else { return }
            do {
                self.outgoingSnapshots[index].isAccepted = true
                self.outgoingSnapshots[index].content += try self.outgoingSnapshots[index].source.read()
                if !self.outgoingSnapshots[index].source.isComplete { return self.readSnapshot(number) }
                let snapshot = self.outgoingSnapshots[index]
                let (intent, digest) = (try snapshot.source.end(), snapshot.source.digest)
                self.send(
                    .snapshot(.content(number, snapshot.content, intent: intent, digest: digest)), to: snapshot.peer)
                self.after(Self.timeout) { self.endSnapshot(number, succeeded: false) }
            } catch {
                guard self.host.isDamaged else { return self.fail("cannot read the database") }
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

    /// Stores a received snapshot, and then installs it. The database remains in use until the installation starts.
    private func store(_ content: [UInt8], intent: LogIndex, digest: UInt64, _ number: UInt64, from sender: NodeID) {
        guard let offer = self.expected, offer.number == number else {
            return self.send(.snapshot(.ended(number, succeeded: false)), to: sender)
        }
        self.expected = nil
        self.cluster.checks.count("snapshots received")
        self.cluster.checks.installing(offer.metadata, on: self.id)
        let snapshot = DatabaseFiles.Snapshot(metadata: offer.metadata, intent: intent, digest: digest)
        let files = self.host.files
        self.perform([{ try files.beginIncoming(size: content.count) }], on: .snapshot) {
            self.write(content[...]) {
                // With this defect, a crash during the installation leaves a mixture of the old and the new state.
                let hasRecord = self.cluster.defect != .snapshotWithoutRecord
                let record = hasRecord ? [{ try files.recordSnapshot(snapshot) }] : []
                self.perform([{ try files.syncIncoming() }] + record, on: .snapshot) {
                    self.send(.snapshot(.ended(number, succeeded: true)), to: sender)
                    self.install(snapshot, hasRecord: hasRecord)
                }
            }
        }
    }

    private func write(_ content: ArraySlice<UInt8>, then: @escaping () -> Void) {
        let files = self.host.files
        let first = content.startIndex
        let chunk = content.prefix(self.database.chunkSize)
        guard !chunk.isEmpty else { return then() }
        let size = self.database.pageSize
        self.perform(
            [
                {
                    for page in stride(from: first, to: chunk.endIndex, by: size) {
                        try files.writeIncoming(Array(chunk[page..<min(page + size, chunk.endIndex)]), at: page)
                    }
                }
            ], on: .snapshot
        ) { self.write(content.dropFirst(chunk.count), then: then) }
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

    /// Replaces the database and the log of this node with a received snapshot, like a real node.
    ///
    /// - Parameter hasRecord: Whether a restart finishes the installation if a crash interrupts it.
    func install(_ snapshot: DatabaseFiles.Snapshot, hasRecord: Bool) {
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
        case .replaceFiles: self.perform([{ try files.installIncoming() }], on: .file, then: next)
        case .removeRecord: self.perform([{ try files.removeSnapshotRecord() }], on: .file, then: next)
        }
    }

    private func installed(_ snapshot: DatabaseFiles.Snapshot) {
        self.handle(.snapshotInstalled(snapshot.metadata))
        guard (try? self.database.install(snapshot)) != nil else { return self.fail("cannot open the database") }
        self.isInstalling = false
        self.trace("installed a snapshot at entry \(snapshot.metadata.index), complete at \(snapshot.intent)")
        self.cluster.checks.count("snapshots installed")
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
            case .replaceFiles: try files.installIncoming()
            case .removeRecord: try files.removeSnapshotRecord()
            }
        }
    }
}

extension DatabaseFiles.Snapshot {
    fileprivate func plan(for log: SteppedLog) -> InstallationPlan {
        InstallationPlan(
            for: self.metadata, databases: [DatabaseKey(DatabaseFiles.database): self.intent],
            digests: [DatabaseKey(DatabaseFiles.database): self.digest], log: log.status,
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
