import DqliteEngine
import DqliteLog
import DqliteNode
import DqliteRaft
import TestSupport

/// A model of the engine, with a committed view, an overlay, and batches.
///
/// `@unchecked Sendable`: A simulation runs one event at a time.
final class ModelDatabase: NodeDatabase, @unchecked Sendable {
    /// The maximum number of transactions that wait to be proposed.
    private static let maximumPending = 200

    unowned var node: Node!
    let files: DatabaseFiles
    let shape: DatabaseShape
    var view: View
    var checkpoint: CheckpointProgress
    var isCheckpointing = false
    /// Incremented when a running checkpoint becomes invalid.
    var generation = 0
    var inbox: [Applier.Item] = []
    private var isApplying = false
    private(set) var servingTerm: Term?
    private var overlay: Overlay?
    private var isPaused = false

    /// Opens the database with the contents of the disk.
    init(_ host: Host, checkpoint: CheckpointProgress, in cluster: Cluster) throws {
        self.files = host.files
        self.shape = cluster.plan.shape
        self.checkpoint = checkpoint
        self.view = View(
            pages: try Self.pages(in: host.files), applied: checkpoint.done,
            opensAt: cluster.defect == .opensBeforeIntent ? checkpoint.done : checkpoint.intent)
    }

    private static func pages(in files: DatabaseFiles) throws -> [Page] { Page.pages(try files.content() ?? []) }

    var cluster: Cluster { self.node.cluster }
    var plan: Plan { self.node.plan }
    var applied: LogIndex { self.view.applied }
    var isOpen: Bool { self.view.isOpen }
    var chunkSize: Int { 5 * Page.size }

    func check() { if self.view.isOpen { self.cluster.checks.opened(self.view, on: self.node.id) } }

    func difference(at committed: LogIndex) -> String? {
        guard self.view.isOpen, self.view.applied == committed else {
            return "node \(self.node.id) has applied \(self.view.applied) of \(committed) entries"
        }
        if self.view.pages != self.cluster.checks.pages {
            self.cluster.checks.report("node \(self.node.id) has wrong pages at the end")
        }
        return nil
    }

    func checkAtEnd() {}
    func end() {}

    // MARK: Log order

    func add(_ item: Applier.Item) { self.inbox.append(item) }

    func pump() {
        self.pumpBatches()
        while !self.isApplying, let item = self.inbox.first, !item.mayWait { self.perform(self.inbox.removeFirst()) }
        guard self.node.isAlive, !self.isApplying, !self.node.isInstalling, !self.inbox.isEmpty else { return }
        self.isApplying = true
        let isSlow = self.cluster.injectsFaults && self.cluster.random.once(in: 50)
        let generation = self.generation
        self.node.after(isSlow ? self.plan.slowApplyDelay : self.plan.applyDelay) {
            self.isApplying = false
            guard self.generation == generation else { return }
            for _ in 0..<1 + self.cluster.random.below(4) where !self.inbox.isEmpty {
                self.perform(self.inbox.removeFirst())
            }
        }
    }

    private func perform(_ item: Applier.Item) {
        switch item {
        case .own(let entry, let completion):
            self.apply(entry)
            completion(.success(entry.index))
        case .foreign(let entry): self.apply(entry)
        case .lead(let entry):
            self.apply(entry)
            self.servingTerm = entry.term
            if self.overlay == nil { self.overlay = Overlay(term: entry.term) }
        case .stepDown(let completions):
            self.servingTerm = nil
            self.isPaused = false
            if self.cluster.defect != .overlayOutlivesTerm { self.doom() }
            for completion in completions { completion(.failure(.leadershipLost)) }
        }
    }

    /// Discards the overlay (rule 8).
    private func doom() {
        for response in self.overlay?.unproposed ?? [] { self.node.reject(response.request) }
        self.overlay = nil
    }

    private func apply(_ entry: Entry) {
        // With the defect `overlayBeforeOwnEntry`, a new leader adds an entry whose index is already applied.
        guard entry.index > self.view.applied else { return }
        let wasOpen = self.view.isOpen
        self.view.apply(entry.kind == .command ? Command(entry.data) : nil, at: entry.index)
        if self.view.isOpen {
            if !wasOpen { self.cluster.checks.opened(self.view, on: self.node.id) }
            self.cluster.checks.applied(self.view, on: self.node.id)
        }
        self.node.applied(through: entry.index)
    }

    /// Drops all pending items, because a snapshot replaces the database.
    func dropItems() {
        let items = self.inbox
        self.inbox = []
        for item in items {
            switch item {
            case .own(_, let completion): completion(.failure(.leadershipLost))
            case .stepDown: self.perform(item)
            case .foreign, .lead: break
            }
        }
    }

    // MARK: Transactions

    func run(_ request: Request) {
        guard self.overlay != nil, self.overlay!.pendingCount < Self.maximumPending, !self.isPaused,
            !self.node.isEnding
        else { return self.node.reject(request) }
        let response = self.overlay!.run(request, shape: self.plan.shape, view: self.view)
        if self.cluster.defect == .respondsBeforeCommit {
            self.node.respond(.committed(response.results, version: response.version), to: request)
        }
    }

    private func pumpBatches() {
        while let overlay = self.overlay, overlay.hasUncut,
            overlay.cut.count + overlay.inFlight < self.plan.batchesInFlight
        {
            self.overlay?.cutBatch()
            // In a real node, it takes some time to pass the batch from the lane's thread to Raft's thread.
            self.node.after(.zero...(.microseconds(300))) { self.propose() }
        }
    }

    private func propose() {
        while let overlay = self.overlay, let batch = overlay.cut.first {
            let term = self.cluster.defect == .overlayOutlivesTerm ? self.node.core.raft.term : overlay.term
            do throws(ProposalRejection) {
                try self.node.propose(batch.command.encoded(), term: term) { [unowned self] result in
                    self.finish(batch.responses, result)
                }
                self.overlay?.cut.removeFirst()
                self.overlay?.inFlight += 1
            } catch {
                switch error {
                case .queueFull, .noSpace: self.node.after(.milliseconds(10)) { self.propose() }
                case .notLeader, .failed: if self.cluster.defect != .overlayOutlivesTerm { self.doom() }
                }
                return
            }
        }
    }

    /// Responds to the clients whose transactions are in a batch.
    private func finish(_ responses: [Overlay.PendingResponse], _ result: Result<LogIndex, ReplicationFailure>) {
        self.overlay?.inFlight -= 1
        for response in responses {
            if case .success = result {
                self.node.respond(.committed(response.results, version: response.version), to: response.request)
            } else {
                self.node.respond(.unknown, to: response.request)
            }
        }
    }

    // MARK: Leadership transfers

    func pauseWrites() { self.isPaused = true }
    func resumeWrites() { self.isPaused = false }

    var isQuiet: Bool { self.overlay.map { $0.pendingCount == 0 && $0.inFlight == 0 } ?? true }
}

/// Reads.
extension ModelDatabase {
    /// Serves a read from the committed view as it was before the lease was checked (rule 28). Without a lease, uses a
    /// read index.
    func readByLease(_ request: Request) {
        let snapshot = self.view
        let judge = {
            if self.node.holdsLease {
                self.serve(request, from: snapshot, "reads by lease")
            } else {
                self.node.readByIndex(request)
            }
        }
        if self.cluster.random.once(in: 2) { judge() } else { self.node.after(.zero...(.milliseconds(1)), judge) }
    }

    func serve(_ request: Request, _ how: String) { self.serve(request, from: self.view, how) }

    private func serve(_ request: Request, from view: View, _ how: String) {
        self.cluster.checks.count(how)
        let (results, version) = request.transaction.run(on: self.plan.shape) {
            view.pages[$0]
        } write: { _, _ in
        }
        self.node.respond(.committed(results, version: version), to: request)
    }
}
