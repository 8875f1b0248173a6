package import DqliteEngine
package import DqliteRaft
import DqliteThreads
import NIOCore
import Synchronization

/// The calls of an ``Applier`` to its engine; see `Engine`. The simulator also has a model of it.
package protocol ApplierEngine: AnyObject, Sendable {
    var appliedIndex: LogIndex { get }
    var recoveryTarget: LogIndex { get }
    func attempt(_ entry: Entry) throws(EngineError) -> Obstacle?
    func skip(_ index: LogIndex)
    func takeUnappliedGroup() -> Bool
    func finishRecoveryOnce() throws(EngineError)
    func lead(in term: Term)
    func stepDown()
}

extension Engine: ApplierEngine {}

/// Applies committed entries to the engine, one at a time and in log order.
///
/// The pages of entries that this node has proposed are already in memory, so the thread that learns of the commit also
/// applies them. Entries from other nodes must be copied and may block on disk I/O, so the applier has a thread for
/// them. An entry that cannot be applied stays first in the queue, and that thread tries it again (rule 51).
package final class Applier: Sendable {
    package enum Item: Sendable {
        /// An entry that this node has proposed.
        case own(Entry, RaftCore.Committed)
        /// Any other entry, such as one from another node or from before a restart.
        case foreign(Entry)
        /// The first entry of a term in which this node is the leader.
        case lead(Entry)
        /// This node is no longer the leader. The completions belong to proposals whose outcome is unknown.
        case stepDown([RaftCore.Committed])

        /// The committed entry, or `nil` if there is none.
        package var entry: Entry? {
            switch self {
            case .own(let entry, _), .foreign(let entry), .lead(let entry): entry
            case .stepDown: nil
            }
        }

        /// Whether processing the item may block on disk I/O.
        package var mayWait: Bool {
            switch self {
            case .own(let entry, _): entry.isPart
            case .lead: false
            case .foreign, .stepDown: true
            }
        }
    }

    private struct State {
        var items = CircularBuffer<Item>()
        var isDraining = false
        var isStopped = false
        var engine: (any ApplierEngine)?
        /// Why the first item waits, or `nil` if it does not.
        var obstacle: Obstacle?
        /// The index up to which redo, which applies the log's entries again after a start, must continue before
        /// clients may use the engine.
        var redoEnd = LogIndex.zero

        /// Whether an item can be processed now.
        var hasWork: Bool { !self.items.isEmpty && !self.isDraining && !self.isStopped && self.engine != nil }
    }

    private let state = Mutex(State())
    private let condition = Condition()
    private let threads = ThreadOwner()
    private let appliedIndex: Atomic<UInt64>
    let newest: NewestIndex
    private let servingTerm = Atomic<UInt64>(0)
    /// Called when the node starts or stops serving clients.
    private let servingChanged: @Sendable (Bool) -> Void
    /// Called with the reason if the state of the engine is invalid. The node must stop.
    private let failed: @Sendable (DqliteNodeError) -> Void
    /// Called with the index of each applied entry.
    private let progressed: @Sendable (LogIndex) -> Void

    package init(
        applied: LogIndex, newest: NewestIndex = NewestIndex(), servingChanged: @escaping @Sendable (Bool) -> Void,
        failed: @escaping @Sendable (DqliteNodeError) -> Void, progressed: @escaping @Sendable (LogIndex) -> Void
    ) {
        self.appliedIndex = Atomic(applied.rawValue)
        self.newest = newest
        self.servingChanged = servingChanged
        self.failed = failed
        self.progressed = progressed
    }

    /// The index of the last applied entry.
    package var applied: LogIndex { LogIndex(self.appliedIndex.load(ordering: .acquiring)) }

    /// The term in which the node serves clients. It is zero if the node is not the leader, or has not yet applied all
    /// entries of earlier terms.
    package var term: UInt64 { self.servingTerm.load(ordering: .acquiring) }

    /// The reason why the next entry waits, or `nil` if it does not.
    package var obstacle: String? { self.state.withLock { $0.obstacle?.reason } }

    /// Expects the entries after `index` again, because redo has met an obstacle there. Call this before adding items.
    package func continueRedo(after index: LogIndex) {
        let end = LogIndex(self.appliedIndex.exchange(index.rawValue, ordering: .releasing))
        self.state.withLock { $0.redoEnd = end }
    }

    /// Starts the applier's thread.
    func start() throws(DqliteNodeError) {
        guard self.threads.start({ self.run() }) else { throw DqliteNodeError(.engine, "cannot start a thread") }
    }

    /// Stops using the engine, and waits until the current item is processed.
    ///
    /// Waiting entries are dropped, because the snapshot that replaces the databases contains their changes. Their
    /// proposers receive a leadership-lost error.
    package func release() {
        self.state.withLock { $0.engine = nil }
        self.condition.withLock {
            while self.state.withLock({ $0.isDraining }) { _ = self.condition.wait(atMost: .milliseconds(1)) }
        }
        let items = self.state.withLock { state in
            state.obstacle = nil
            defer { state.items.removeAll() }
            return state.items
        }
        for item in items {
            switch item {
            case .own(_, let completion): completion(.failure(.leadershipLost))
            case .stepDown(let completions): self.stepDown(nil, completions)
            case .foreign, .lead: break
            }
        }
    }

    /// Continues with an engine that has all entries up to `applied`.
    package func use(_ engine: any ApplierEngine, applied: LogIndex) {
        self.appliedIndex.store(applied.rawValue, ordering: .releasing)
        self.state.withLock { state in
            // Drop entries that the new engine already has.
            state.items.removeAll { $0.entry.map { $0.index <= applied } ?? false }
            state.engine = engine
        }
        self.drain()
    }

    /// Applies no further entries, and waits for the applier's thread.
    func stop() {
        self.state.withLock { $0.isStopped = true }
        self.condition.withLock { self.condition.broadcast() }
        self.threads.join()
    }

    /// Adds an item to the queue. Do not call this concurrently. Call ``drain()`` afterwards.
    package func append(_ item: Item) { self.state.withLock { $0.items.append(item) } }

    #if PlantedDefects
        /// Lets the engine lead after the waiting items, although the first entry of the term is not committed.
        func leadEarly(in term: Term) {
            let index = self.state.withLock { $0.items.compactMap(\.entry).last?.index } ?? self.applied
            self.append(.lead(Entry(index: index, term: term, kind: .barrier, data: [])))
        }
    #endif

    /// Processes items until one may block, and leaves the rest to the applier's thread.
    func drain() {
        self.drain(mayWait: false)
        if self.hasWork {
            self.condition.withLock { self.condition.signal() }
        }
    }

    private func run() {
        while true {
            self.drain(mayWait: true)
            self.state.withLock { $0.obstacle }?.wait()
            let isStopped = self.condition.withLock {
                while true {
                    let (hasWork, isStopped) = self.state.withLock { ($0.hasWork, $0.isStopped) }
                    if hasWork || isStopped { return isStopped }
                    self.condition.wait()
                }
            }
            if isStopped { return self.state.withLock { $0.engine = nil } }
        }
    }

    /// Whether an item can be processed now.
    package var hasWork: Bool { self.state.withLock { $0.hasWork } }

    private func drain(mayWait: Bool) { while self.performNext(mayWait: mayWait) {} }

    /// Processes the next item on the caller's thread.
    ///
    /// - Parameter mayWait: Whether to process an item that may block on disk I/O.
    /// - Returns: `false` if no item was processed, for example because the next one may block, or has met an
    ///   ``obstacle``.
    package func performNext(mayWait: Bool) -> Bool {
        let next = self.state.withLock { state -> (Item, any ApplierEngine)? in
            guard state.hasWork, let engine = state.engine, mayWait || !(state.items.first?.mayWait ?? true) else {
                return nil
            }
            state.isDraining = true
            return (state.items.removeFirst(), engine)
        }
        guard let (item, engine) = next else { return false }
        let obstacle = self.perform(item, engine)
        if obstacle != nil {
            self.state.withLock { $0.items.prepend(item) }
            self.stepDownEarly(engine)
        }
        let wakes = self.state.withLock { state in
            state.isDraining = false
            state.obstacle = obstacle
            return !mayWait && state.items.first?.mayWait ?? false
        }
        if wakes { self.condition.withLock { self.condition.signal() } }
        return obstacle == nil
    }

    /// - Returns: The reason why the item has to be processed again, or `nil` if it is done.
    private func perform(_ item: Item, _ engine: any ApplierEngine) -> Obstacle? {
        if let entry = item.entry { self.newest.raise(to: entry.index) }
        switch item {
        case .own(let entry, let completion):
            completion(.success(entry.index))
            // The completion applies the commit group's pages, which can fail for lack of space. The entry is committed
            // anyway, so queue it again as a foreign one, which the applier's thread retries until it succeeds.
            if engine.takeUnappliedGroup() {
                self.state.withLock { $0.items.prepend(.foreign(entry)) }
            } else {
                self.advance(to: entry.index)
            }
        case .foreign(let entry):
            do throws(EngineError) {
                if let obstacle = try engine.attempt(entry) { return obstacle }
                // The database files of an installed snapshot are consistent only after the entries up to the recovery
                // target were applied.
                if entry.index >= max(engine.recoveryTarget, self.state.withLock { $0.redoEnd }) {
                    try engine.finishRecoveryOnce()
                }
                self.advance(to: entry.index)
            } catch {
                // Later entries depend on this one, so apply nothing more.
                self.state.withLock { $0.isStopped = true }
                self.failed(DqliteNodeError(.engine, error.message, cause: .database))
            }
        case .lead(let entry):
            engine.skip(entry.index)
            self.advance(to: entry.index)
            engine.lead(in: entry.term)
            self.servingTerm.store(entry.term.rawValue, ordering: .releasing)
            self.servingChanged(true)
        case .stepDown(let completions): self.stepDown(engine, completions)
        }
        return nil
    }

    /// Ends a leadership whose end is queued behind an entry that waits, so that its clients go to the new leader. The
    /// entries of that term are applied later, like those of another leader.
    private func stepDownEarly(_ engine: any ApplierEngine) {
        let completions = self.state.withLock { state -> [RaftCore.Committed]? in
            guard let end = state.items.lastIndex(where: { $0.entry == nil }) else { return nil }
            var (items, completions) = (CircularBuffer<Item>(), [RaftCore.Committed]())
            for item in state.items[...end] {
                if case .own(_, let completion) = item { completions.append(completion) }
                if case .stepDown(let more) = item { completions += more }
                if let entry = item.entry { items.append(.foreign(entry)) }
            }
            items.append(contentsOf: state.items[end...].dropFirst())
            state.items = items
            return completions
        }
        if let completions { self.stepDown(engine, completions) }
    }

    private func stepDown(_ engine: (any ApplierEngine)?, _ completions: [RaftCore.Committed]) {
        self.servingTerm.store(0, ordering: .releasing)
        engine?.stepDown()
        for completion in completions { completion(.failure(.leadershipLost)) }
        self.servingChanged(false)
    }

    private func advance(to index: LogIndex) {
        self.appliedIndex.store(index.rawValue, ordering: .releasing)
        self.progressed(index)
    }
}
