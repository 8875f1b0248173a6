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
        _ number: UInt64, from source: any SnapshotSource, _ metadata: SnapshotMetadata, to peer: NodeID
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
                let sender = source.makeSender(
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
        let receiver = ReceivedSnapshot.makeReceiver(
            settings: self.settings,
            threads: DiskThreads { [weak self] work, cancel in
                if let self { self.perform(DiskJob(work: work, cancel: cancel)) } else { cancel() }
            },
            open: { [files = self.host.files, defect = self.cluster.defect] offer throws(SnapshotError) in
                try ReceivedSnapshot(offer.metadata, in: files, defect: defect)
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
                    self.node.install(snapshot)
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
