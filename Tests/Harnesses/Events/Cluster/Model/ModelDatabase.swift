import DqliteEngine
import DqliteLog
import DqliteNode
import DqliteRaft
import TestSupport

/// A model of the engine, with a committed view, an overlay, and batches.
///
/// `@unchecked Sendable`: A simulation runs one event at a time.
final class ModelDatabase: NodeDatabase, ApplierEngine, @unchecked Sendable {
    /// The maximum number of transactions that wait to be proposed.
    private static let maximumPending = 200

    unowned let node: Node
    var view = View(pages: [], applied: .zero, opensAt: .zero)
    var checkpoint = CheckpointProgress()
    var isCheckpointing = false
    /// Incremented when a running checkpoint becomes invalid.
    private(set) var generation = 0
    private(set) var isClosed = false
    private var overlay: Overlay?
    private var isPaused = false

    init(of node: Node) {
        self.node = node
        if let interval = self.plan.checkpointInterval { self.checkpointLater(interval) }
    }

    /// The applier redoes the entries after the last checkpoint.
    func open(applied: LogIndex) throws -> any ApplierEngine {
        (self.checkpoint, self.isClosed) = (self.node.storage.log.checkpoint(), false)
        self.view = View(
            pages: Page.pages(try self.files.content() ?? []), applied: self.checkpoint.done,
            opensAt: self.cluster.defect == .opensBeforeIntent ? self.checkpoint.done : self.checkpoint.intent)
        return self
    }

    func close() {
        (self.isClosed, self.isCheckpointing, self.isPaused) = (true, false, false)
        self.generation += 1
        self.doom()
    }

    var plan: Plan { self.node.plan }
    var files: DatabaseFiles { self.node.host.files }
    var space: SpaceLedger? { nil }
    func hastenCheckpoints(through index: LogIndex) {}
    var isOpen: Bool { self.view.isOpen && !self.isClosed }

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

    // MARK: Log order

    var appliedIndex: LogIndex { self.view.applied }
    var recoveryTarget: LogIndex { self.view.opensAt }
    func finishRecoveryOnce() {}
    func takeUnappliedGroup() -> Bool { false }
    func skip(_ index: LogIndex) { self.apply(nil, at: index) }
    func lead(in term: Term) { if self.overlay == nil { self.overlay = Overlay(term: term) } }

    func attempt(_ entry: Entry) -> Obstacle? {
        self.apply(entry.kind == .command ? Command(entry.data) : nil, at: entry.index)
        return nil
    }

    func stepDown() {
        self.isPaused = false
        if self.cluster.defect != .overlayOutlivesTerm { self.doom() }
    }

    /// Discards the overlay (rule 8).
    private func doom() {
        for response in self.overlay?.unproposed ?? [] { self.node.reject(response.request) }
        self.overlay = nil
    }

    private func apply(_ command: Command?, at index: LogIndex) {
        // With the defect `overlayBeforeOwnEntry`, a new leader adds an entry whose index is already applied.
        guard index > self.view.applied else { return }
        let wasOpen = self.view.isOpen
        self.view.apply(command, at: index)
        guard self.view.isOpen else { return }
        if !wasOpen { self.check() }
        self.cluster.checks.applied(self.view, on: self.node.id)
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

    func pump() {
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
            let command = batch.command
            do throws(ProposalRejection) {
                try self.node.driver.propose(command.encoded(), demand: SpaceDemand(), term: overlay.term) {
                    [unowned self] result in
                    if case .success(let index) = result { self.apply(command, at: index) }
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

    func beginPause() { self.isPaused = true }
    func resumeWrites() { self.isPaused = false }

    var isQuiet: Bool { self.overlay.map { $0.pendingCount == 0 && $0.inFlight == 0 } ?? true }
}

/// Reads.
extension ModelDatabase {
    /// Serves a read from the committed view as it was before the lease was checked (rule 28). Without a lease, uses a
    /// read index.
    func readByLease(_ request: Request) {
        self.node.afterAnnouncedCommits { [node] areApplied in
            if areApplied, node.isAlive, self.isOpen { self.readApplied(request) } else { node.reject(request) }
        }
    }

    private func readApplied(_ request: Request) {
        let snapshot = self.view
        let judge = {
            if self.node.driver.holdsLease, !self.node.driver.needsRounds {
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
