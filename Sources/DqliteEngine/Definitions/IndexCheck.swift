internal import DqliteProtocol
internal import DqliteRaft
internal import Synchronization

/// Compares the unchecked indexes of a database with their tables, and rebuilds those that differ (rule 67).
///
/// It runs on the leader, in its own session. Each step is a request, whose result counts only when the data that it
/// has seen or written is committed. A comparison needs no write lock, because no statement changes these indexes.
/// Only if the writers to other tables cost it its snapshot, it is repeated with the lock.
///
/// A statement that needs an index on which no check works begins another one, so it never waits for other tables. Each
/// check finishes the table of that index first. The last check that remains takes all other tables.
///
/// @unchecked: the steps run one after the other, and the session synchronizes each with the next one.
final class IndexCheck: AlarmTarget, @unchecked Sendable {
    private enum Step {
        case list
        /// The indexes belong to one table.
        case compare([ComputedIndex], locks: Bool)
        case rebuild(ComputedIndex)
        /// Changes a page, so that an entry carries the new record.
        case record

        /// Whether the step keeps the write lock for long.
        var takesTurn: Bool {
            switch self {
            case .rebuild, .compare(_, locks: true): true
            case .list, .compare, .record: false
            }
        }

        /// A statement that does nothing, but gets the write lock if the step needs it. Operators see the comment.
        var sql: String {
            switch self {
            case .list, .compare(_, locks: false): "/* check of indexes for this version of SQLite */ SELECT 1"
            case .compare: "/* check of indexes for this version of SQLite */ REINDEX main.sqlite_master"
            case .rebuild, .record: "/* rebuild of indexes for this version of SQLite */ REINDEX main.sqlite_master"
            }
        }
    }

    /// Stands for all indexes among the failures. No index has this root.
    static let allIndexes: ComputedIndex.Root = 0
    /// The number of problems after which SQLite's check of a table ends.
    private static let maximumProblems = 100

    private let database: Database
    private let ledger: IndexLedger
    private let era: UInt64
    /// The index that a statement waits for, or `nil` if there is none.
    private let wanted: ComputedIndex.Root?
    private let start: Instant
    private var session: EngineSession?
    private var step = Step.list
    private var stepStart: Instant
    /// The indexes of the current table, and whether it is their turn to be rebuilt.
    private var table: (indexes: [ComputedIndex], mayRebuild: Bool) = ([], true)
    /// The indexes of the tables that have yet to be compared, and of those that wait for a rebuild.
    private var uncompared: ArraySlice<[ComputedIndex]> = []
    private var postponed: ArraySlice<[ComputedIndex]> = []
    /// All computed indexes, so that a step need not read the whole schema again.
    private var schema: (overlay: UInt64, version: Int32, indexes: [ComputedIndex.Root: ComputedIndex])?
    /// The findings of the current step.
    private var found: (sound: IndexLedger.Roots, differing: IndexLedger.Roots) = ([], [])

    init(of database: Database, for wanted: ComputedIndex.Root?) {
        self.database = database
        self.ledger = database.definitions.indexes
        self.era = self.ledger.verdicts.era
        self.wanted = wanted
        self.start = database.parts.clock.now
        self.stepStart = self.start
    }

    func alarm(for _: UInt64?, now _: Instant) { self.database.indexCheckIsLong(self) }

    func begin() {
        do throws(EngineError) { self.session = try self.database.openSession() } catch {
            return self.stepHasEnded(.failure(error))
        }
        self.run(.list)
    }

    private func run(_ step: Step) {
        self.step = step
        if !step.takesTurn || self.database.indexCheckMayWrite(self) { self.takeTurn() }
    }

    /// Begins the current step.
    func takeTurn() {
        self.stepStart = self.database.parts.clock.now
        self.found = ([], [])
        self.session?.run(self.step.sql, for: self, sink: ReplacementSink { self.stepHasEnded($0) })
    }

    private func stepHasEnded(_ result: Result<Void, EngineError>) {
        if self.step.takesTurn { self.database.indexCheckHasWritten() }
        switch result {
        case .success: self.acceptFindings()
        case .failure(let error):
            // While the writes continue, each further snapshot would be closed too.
            if case .compare(let indexes, locks: false) = self.step, error.code == FailureCode.abortRollback {
                return self.run(.compare(indexes, locks: true))
            }
            self.fail(because: error)
        }
        if let step = self.nextStep() {
            self.database.indexCheck(self, worksOn: Set(self.table.indexes.map(\.root)))
            return self.run(step)
        }
        self.session.take()?.close {}
        self.database.indexCheckHasEnded(self)
    }

    private func nextStep() -> Step? {
        let verdicts = self.ledger.verdicts
        guard verdicts.era == self.era, self.database.isLeading else { return nil }
        while true {
            // Another check may have settled some.
            self.table.indexes.removeAll { index in
                verdicts.sound.contains(index.root)
                    || verdicts.failures[index.root].map { $0.retry.map { $0 > self.start } ?? true } == true
            }
            // The problems of one index can end the comparison of the others, so these come after its rebuild.
            if let differing = self.table.indexes.first(where: { verdicts.differing.contains($0.root) }) {
                if self.table.mayRebuild { return .rebuild(differing) }
                self.postponed.append(exchange(&self.table.indexes, with: []))
            }
            if !self.table.indexes.isEmpty { return .compare(self.table.indexes, locks: false) }
            guard self.database.indexCheckRemainsAlone(self) else { return nil }
            // A rebuild makes open snapshots useless for all later verdicts, so the comparisons come first.
            self.table.mayRebuild = self.uncompared.isEmpty
            guard let next = self.uncompared.popFirst() ?? self.postponed.popFirst() else { break }
            self.table.indexes = next
        }
        // A write would outdate the snapshot of a deferred transaction. The next entry carries the record anyway.
        let needsRecord: Bool = self.database.indexWaits.withLock { exchange(&$0.needsRecord, with: false) }
        return needsRecord && !self.database.hasDeferredTransaction ? .record : nil
    }

    // MARK: Steps

    /// Does the work of the current step, in a slice of the session.
    func work(on connection: Connection) throws(EngineError) {
        switch self.step {
        case .list:
            let unchecked = try connection.indexes?.unchecked(on: connection) ?? []
            let all: [ComputedIndex.Root: ComputedIndex] = try self.allIndexes(on: connection)
            var tables = Dictionary(grouping: unchecked.sorted().compactMap { all[$0] }, by: \.table)
            self.table.indexes = self.wanted.flatMap { all[$0] }.flatMap { tables.removeValue(forKey: $0.table) } ?? []
            self.uncompared = tables.values.sorted { $0[0].root < $1[0].root }[...]
            // The record can name an index that no longer exists, if the commit of its DROP could not read the schema.
            self.found.sound = unchecked.subtracting(all.keys)
        case .compare(let indexes, _): try self.compare(self.current(indexes, on: connection), on: connection)
        case .rebuild(let index):
            self.ledger.changeVerdicts { $0.hasRebuilt = true }
            for index in try self.current([index], on: connection) {
                try connection.texts(of: "REINDEX main.\(index.name.quoted())")
            }
            self.found.sound.insert(index.root)
        case .record: try connection.raiseSchemaVersion()
        }
    }

    /// Returns the indexes with their present names. It counts the dropped ones as sound.
    private func current(_ indexes: [ComputedIndex], on connection: Connection) throws(EngineError) -> [ComputedIndex] {
        let all: [ComputedIndex.Root: ComputedIndex] = try self.allIndexes(on: connection)
        let current: [ComputedIndex] = indexes.compactMap { all[$0.root] }
        self.found.sound = Set(indexes.map(\.root)).subtracting(current.map(\.root))
        return current
    }

    private func allIndexes(on connection: Connection) throws(EngineError) -> [ComputedIndex.Root: ComputedIndex] {
        // A new overlay can reach the same version with other changes.
        let (overlay, version) = (self.database.generation, try connection.schemaVersion())
        if let schema = self.schema, (schema.overlay, schema.version) == (overlay, version) { return schema.indexes }
        let indexes = Dictionary(try ComputedIndex.all(in: connection).map { ($0.root, $0) }) { first, _ in first }
        self.schema = (overlay, version, indexes)
        return indexes
    }

    private func compare(_ indexes: [ComputedIndex], on connection: Connection) throws(EngineError) {
        guard let table = indexes.first?.table else { return }
        let indexes = indexes.filter { $0.table == table }
        do throws(EngineError) {
            try connection.execute("PRAGMA ignore_check_constraints = ON")
            let problems = try connection.texts(of: "PRAGMA main.integrity_check(\(table.quoted()))").map { $0[0] }
            // SQLite reports a failed read of a page as a problem.
            if let code = connection.takeFailedRead() { throw connection.error(code) }
            // A rebuild would destroy the evidence.
            if problems.contains(where: { $0.hasPrefix("***") }) {
                throw EngineError(code: FailureCode.corrupt, message: "its table fails PRAGMA integrity_check")
            }
            let named = indexes.filter { index in problems.contains { " \($0) ".contains(" \(index.name) ") } }
            guard problems.count < Self.maximumProblems else {
                self.found.differing = Set((named.isEmpty ? indexes : named).map(\.root))
                return
            }
            self.found.differing = Set(named.map(\.root))
            for index in indexes where !self.found.differing.contains(index.root) {
                let isSound = try IndexRows(index.name, of: table, sql: index.sql, in: connection).hasRightCount()
                if isSound { self.found.sound.insert(index.root) } else { self.found.differing.insert(index.root) }
            }
        } catch {
            guard error.code == FailureCode.error else { throw error }
            // Any expression of the table can cause this. A rebuild evaluates only those of its own index.
            self.found.differing = Set(indexes.map(\.root)).subtracting(self.found.sound)
        }
    }

    // MARK: Verdicts

    private func acceptFindings() {
        let (sound, differing) = self.found
        self.ledger.changeVerdicts(of: self.era) { verdicts in
            verdicts.sound.formUnion(sound)
            if !verdicts.hasRebuilt { verdicts.alwaysSound.formUnion(sound) }
            verdicts.differing.subtract(sound)
            // Another check may have rebuilt an index meanwhile.
            verdicts.differing.formUnion(differing.filter { [sound = verdicts.sound] in !sound.contains($0) })
            for root in sound.union([Self.allIndexes]) { verdicts.failures[root] = nil }
        }
        if !sound.isEmpty { self.database.indexWaits.withLock { $0.needsRecord = true } }
        if case .rebuild(let index) = self.step {
            self.database.parts.events(.session(.indexRebuilt(database: self.database.name, index: index.name)))
        }
    }

    private func fail(because cause: EngineError) {
        let indexes: [ComputedIndex]
        switch self.step {
        case .list:
            (self.table.indexes, self.uncompared) = ([], [])
            return self.refuse(Self.allIndexes, named: "an index", because: cause)
        case .compare(let compared, _): indexes = compared
        case .rebuild(let index): indexes = [index]
        case .record: return
        }
        for index in indexes {
            self.table.indexes.removeAll { $0.root == index.root }
            self.refuse(index.root, named: "the index \(index.name.debugDescription)", because: cause)
        }
    }

    /// Lets the statements fail that need an index. The error names no value, because clients and the node log it.
    private func refuse(_ root: ComputedIndex.Root, named name: String, because cause: EngineError) {
        guard self.database.isLeading else { return }
        let (now, code) = (self.database.parts.clock.now, cause.code & 0xff)
        let start = "\(name) may not fit SQLite \(SQLiteVersion.running), and the leader cannot check or rebuild it: "
        let reason = cause.mayQuote && !cause.awaitsDefinition ? ResultCode(Int32(code)).text : cause.message
        var error = EngineError(code: cause.code, message: "\(start)\(reason); \(SQLiteVersion.advice)")
        // A rebuild that fails again and again must leave the write lock to others most of the time.
        var retry: Instant? = now + max(.seconds(1), (now - self.stepStart) * 10)
        switch code {
        case FailureCode.constraint:
            // The statement itself has violated no constraint.
            error.code = FailureCode.error
            error.message =
                "\(name) is UNIQUE, but SQLite \(SQLiteVersion.running) computes equal keys for several rows; drop "
                + "it, correct the rows, and create it again; \(SQLiteVersion.advice)"
            retry = nil
        case FailureCode.error, FailureCode.full, FailureCode.corrupt, FailureCode.tooBig: break
        default:
            // Other codes would say something about the client's own request or session.
            error.code = FailureCode.busy
            retry = now + .seconds(1)
        }
        error.awaitsDefinition = error.code == FailureCode.error
        var isNew = false
        self.ledger.changeVerdicts(of: self.era) { verdicts in
            isNew = verdicts.failures.updateValue((error, retry), forKey: root)?.error != error
        }
        // A transfer or a shutdown also ends a step.
        guard isNew, error.code != FailureCode.busy else { return }
        self.database.parts.events(.session(.indexUnusable(database: self.database.name, reason: error.message)))
    }
}
