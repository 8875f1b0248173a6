import DqliteLog
import DqliteNode
import DqliteRaft
import NIOCore

/// A disk operation of a received snapshot.
struct DiskJob {
    /// Performs the operation, and returns a closure that reports the result.
    var work: @Sendable () -> (@Sendable () -> Void)
    /// Reports that the process has ended before the operation was finished.
    var cancel: @Sendable () -> Void
}

/// Snapshots on connections, with the senders and receivers of real nodes.
extension PeerConnections {
    private var settings: SnapshotSettings {
        var settings = SnapshotSettings()
        settings.chunkSize = self.node.database.chunkSize
        settings.timeout = .seconds(2)
        return settings
    }

    // MARK: Sending

    func sendSnapshot(
        _ number: UInt64, from reader: any SnapshotReader, _ metadata: SnapshotMetadata, to peer: NodeID
    ) {
        guard let address = self.transport.address(of: peer) else {
            return self.node.endSnapshot(number, succeeded: false)
        }
        let term = self.node.core.raft.term
        let connection = self.dial(address).flatMap { [greeter] in greeter.greet($0, expecting: peer.rawValue) }
        connection.assumeIsolated().whenComplete { [weak self] result in
            guard let self, !self.isOver else { return }
            self.hasWork = true
            do {
                let channel = try result.get()
                // The event loop reads the files. Real nodes use other threads, but the result is the same, because the
                // transfer takes much longer than the reads.
                let sender = FilePieces(reader).makeSender(
                    term: term, metadata: metadata, settings: self.settings, threads: .ofEventLoop
                ) { [weak self] result in self?.sentSnapshot(number, result) }
                try channel.pipeline.syncOperations.addHandler(sender.handler)
                self.cancellations[number] = sender.cancel
            } catch {
                self.sentSnapshot(number, .failure(SnapshotError(.connection, "\(error)")))
            }
        }
    }

    private func sentSnapshot(_ number: UInt64, _ result: Result<Void, SnapshotError>) {
        guard !self.isOver else { return }
        self.hasWork = true
        self.cancellations[number] = nil
        switch result {
        case .success: self.node.endSnapshot(number, succeeded: true)
        case .failure(let error):
            self.node.trace("cannot send a snapshot: \(error)")
            self.node.endSnapshot(number, succeeded: false)
        }
    }

    func cancelSnapshot(_ number: UInt64) {
        self.hasWork = true
        self.cancellations.removeValue(forKey: number)?("the log no longer has the entries that follow the snapshot")
    }

    // MARK: Receiving

    func snapshotReceiver(from sender: NodeID) -> any ChannelHandler {
        let expectation = Expectation()
        // With this defect, a crash during the installation leaves a mixture of the old and the new state.
        let hasRecord = self.cluster.defect != .snapshotWithoutRecord
        let receiver = ReceivedSnapshot.makeReceiver(
            settings: self.settings,
            threads: DiskThreads { [weak self] work, cancel in
                if let self { self.perform(DiskJob(work: work, cancel: cancel)) } else { cancel() }
            },
            open: { [files = self.host.files] offer throws(SnapshotError) in
                try ReceivedSnapshot(offer.metadata, in: files, hasRecord: hasRecord)
            },
            accept: { [weak self] offer, decision in
                guard let self, !self.isOver else { return decision.fail(ChannelError.ioOnClosedChannel) }
                self.decisions.append(decision)
                self.node.handle(
                    .offer(offer.term, offer.metadata, from: sender) { isWanted in
                        self.hasWork = true
                        guard isWanted else {
                            return decision.fail(SnapshotError(.rejected, "the node does not need the snapshot"))
                        }
                        expectation.isWanted = true
                        self.reception = expectation.cancel.map { (offer.term, $0) }
                        self.cluster.checks.installing(offer.metadata, on: self.host.id)
                        decision.succeed(())
                    })
            },
            completed: { [weak self] result in
                expectation.cancel = nil
                guard let self, !self.isOver else { return }
                self.hasWork = true
                if expectation.isWanted { self.reception = nil }
                switch result {
                case .success(let snapshot):
                    self.cluster.checks.count("snapshots received")
                    self.node.install(snapshot, hasRecord: hasRecord)
                case .failure(let error) where error.code == .disk: self.node.fail("\(error)")
                case .failure(let error):
                    self.node.trace("cannot receive a snapshot: \(error)")
                    if expectation.isWanted { self.node.handle(.snapshotFailed) }
                }
            })
        expectation.cancel = receiver.cancel
        return receiver.handler
    }

    func cancelReception(before term: Term) {
        guard let reception = self.reception, reception.term < term else { return }
        self.cluster.checks.count("snapshots replaced")
        (self.reception, self.hasWork) = (nil, true)
        reception.cancel("the cluster has a newer term")
    }

    private func perform(_ job: DiskJob) {
        guard !self.isOver else { return job.cancel() }
        self.diskJobs.append(job)
        if self.diskJobs.count == 1 { self.performFirstJob() }
    }

    private func performFirstJob() {
        guard let job = self.diskJobs.first else { return }
        self.node.work(on: .snapshot, job.work) { report in
            self.diskJobs.removeFirst()
            self.performFirstJob()
            self.hasWork = true
            report()
        }
    }
}

/// Whether a node waits for a snapshot.
///
/// `@unchecked Sendable`: A simulation runs one event at a time.
private final class Expectation: @unchecked Sendable {
    var isWanted = false
    var cancel: ((String) -> Void)?
}

/// Returns the file of a database in pieces.
///
/// `@unchecked Sendable`: A simulation runs one event at a time.
private final class FilePieces: SnapshotSource, @unchecked Sendable {
    private let reader: any SnapshotReader
    private var hasBegun = false
    private var intent: LogIndex?

    init(_ reader: any SnapshotReader) { self.reader = reader }

    /// Real nodes use the size only in log messages.
    var size: Int { 0 }

    func next(maximumSize: Int) throws(SnapshotError) -> SnapshotPiece {
        if let intent = self.intent { return .end(newestIntent: intent) }
        guard self.hasBegun else {
            self.hasBegun = true
            return .file(name: DatabaseFiles.database, size: .max)
        }
        do {
            while !self.reader.isComplete {
                let bytes = try self.reader.read()
                if !bytes.isEmpty { return .bytes(ByteBuffer(bytes: bytes)) }
            }
            let intent = try self.reader.end()
            self.intent = intent
            return .fileEnd(intent: intent, digest: self.reader.digest)
        } catch {
            throw SnapshotError(.engine, "cannot read the database: \(error)")
        }
    }
}

/// Stores a received snapshot on a simulated disk.
///
/// `@unchecked Sendable`: A simulation runs one event at a time.
private final class ReceivedSnapshot: SnapshotStorage, @unchecked Sendable {
    private let files: DatabaseFiles
    private let metadata: SnapshotMetadata
    private let hasRecord: Bool
    private(set) var size = 0
    private var digest: UInt64 = 0
    /// Whether the disk has a file that the node does not need if the snapshot fails.
    private var hasFile = false

    init(_ metadata: SnapshotMetadata, in files: DatabaseFiles, hasRecord: Bool) throws(SnapshotError) {
        self.metadata = metadata
        self.files = files
        self.hasRecord = hasRecord
        guard !files.hasIncoming else { throw SnapshotError(.rejected, "another snapshot is being received") }
    }

    func beginFile(_ name: String, size: UInt64) throws(SnapshotError) {
        self.hasFile = true
        try self.change { () throws(LogFileError) in try self.files.beginIncoming(size: 0) }
    }

    func write(_ bytes: UnsafeRawBufferPointer, at offset: UInt64) throws(SnapshotError) {
        let copy = Array(bytes)
        try self.change { () throws(LogFileError) in try self.files.extendIncoming(with: copy, at: Int(offset)) }
        self.size += copy.count
    }

    func endFile(intent: LogIndex, digest: UInt64) throws(SnapshotError) {
        self.digest = digest
        try self.change { () throws(LogFileError) in try self.files.syncIncoming() }
    }

    func finish(newestIntent: LogIndex) throws(SnapshotError) -> DatabaseFiles.Snapshot {
        let snapshot = DatabaseFiles.Snapshot(metadata: self.metadata, intent: newestIntent, digest: self.digest)
        if self.hasRecord {
            try self.change { () throws(LogFileError) in try self.files.recordSnapshot(snapshot) }
        }
        self.hasFile = false
        return snapshot
    }

    func discard() {
        guard self.hasFile else { return }
        self.hasFile = false
        try? self.files.removeLeftovers()
    }

    private func change(_ body: () throws(LogFileError) -> Void) throws(SnapshotError) {
        do throws(LogFileError) {
            try body()
        } catch {
            throw SnapshotError(.disk, "cannot store a snapshot: \(error)")
        }
    }
}
