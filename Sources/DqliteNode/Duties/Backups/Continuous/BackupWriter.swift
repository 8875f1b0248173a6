import DqliteEngine
import DqliteFiles
import DqliteLog
import DqliteProtocol
import DqliteRaft
import Logging
import Synchronization

/// Stores the rounds of one leader in one term (rule 66). Other files have its slower work.
///
/// It outlives the leadership until the term ends, because no other node may be left to store the last changes.
final class BackupWriter: Sendable {
    /// The newest round in the storage.
    struct Newest: Equatable, Sendable {
        var round: History.Round
        var databases: [BackupEntry]
    }

    /// The state that the rounds share with the slower work.
    struct Shared {
        /// Knows only how to name objects.
        var names: History
        /// Whether an earlier leader has begun the history.
        var isInherited = false
        /// The names of the objects that point to the folder until it has a round.
        var claims: [String] = []
        /// The number of the last round that this writer has begun to store, or zero.
        var attempted: UInt64 = 0
        /// A round that was the newest one, and is missing from the storage.
        var missingRound: History.Round?
        /// The bases that no stored round names yet.
        var bases: [DatabaseKey: StoredBase] = [:]
        /// The number of the base that is being stored, or of the next one.
        var nextBase: UInt64 = .random(in: 1..<1 << 24) * BackupWriter.basesPerWriter
        /// See ``RoundBuilder/lost``.
        var lost: [DatabaseKey: UInt64] = [:]
        /// Whether the work on a round has failed since the last round was built.
        var hasFailed = false
        /// The retention period that each other member has last reported, or zero if it has no backup.
        var retentions: [UInt64: Duration] = [:]

        /// Begins in a new folder, because a storage that looks empty may have rounds with the same numbers later.
        init(_ cluster: ClusterID) {
            self.names = History(label: "\(cluster)-\(String(UInt32.random(in: 1 << 28 ... .max), radix: 16))")
        }
    }

    /// The writer's folder has rounds that do not belong to this cluster's past.
    struct Conflict: Error { var evidence: String }

    /// Each writer has its own range of numbers for bases, because a copy of its node can be in the same term.
    static let basesPerWriter: UInt64 = 1 << 32

    let keeper: BackupKeeper
    let engine: Engine
    let storage: any DqliteBackupStorage
    let cluster: ClusterID
    let term: Term
    let newest = Watchers<Newest?>(nil)
    let shared: Mutex<Shared>
    /// When the leadership has begun, the first entry of its term, and the digests of the databases then.
    let beginning: (time: ContinuousClock.Instant, index: LogIndex, digests: [DatabaseKey: UInt64]?)

    init(_ keeper: BackupKeeper, _ engine: Engine, _ storage: any DqliteBackupStorage, cluster: ClusterID, term: Term) {
        self.keeper = keeper
        self.engine = engine
        self.storage = storage
        self.cluster = cluster
        self.term = term
        self.shared = Mutex(Shared(cluster))
        var first = engine.currentIndex
        while first > .zero, keeper.data.log.term(of: first.previous) == term { first = first.previous }
        self.beginning = (.now, first, engine.digests(at: engine.currentIndex))
    }

    /// The settings of this node, with the longest retention period that a member is known to have.
    var settings: DqliteNodeConfiguration.ContinuousBackup {
        var settings: DqliteNodeConfiguration.ContinuousBackup = self.keeper.settings
        settings.retention = max(settings.retention, self.shared.withLock { $0.retentions.values.max() } ?? .zero)
        return settings
    }

    var member: Membership { self.keeper.member }
    var names: History { self.shared.withLock { $0.names } }

    var isLeader: Bool {
        let state = self.member.state.current
        return state.view.term == self.term && state.isLeading
    }

    /// Runs until the task is canceled.
    func run() async throws {
        try await self.persist(.rounds) { try await self.takeOver() }
        while true {
            do {
                return try await withThrowingTaskGroup(of: Void.self) { group in
                    group.addTask { try await self.storeRounds() }
                    group.addTask { try await self.storeBasesWhenDue() }
                    group.addTask { try await self.reviewAndDeleteWhenDue() }
                    defer { group.cancelAll() }
                    try await group.next()
                }
            } catch let conflict as Conflict {
                self.leaveHistory(because: conflict)
            }
        }
    }

    /// Repeats work until it succeeds. Throws only a ``Conflict``, or if the task is canceled.
    func persist(_ activity: BackupStatus.Activity, _ work: () async throws -> Void) async throws {
        let interval = self.settings.interval
        try await Backoff(first: min(interval, .seconds(1)), longest: min(interval * 3, .seconds(60))).retry {
            do {
                try await work()
                return true
            } catch {
                try self.note(error, in: activity)
                return false
            }
        }
        self.keeper.note(nil, in: activity)
    }

    /// Reports an error, or throws it if it ends the writer.
    func note(_ error: any Error, in activity: BackupStatus.Activity) throws {
        try Task.checkCancellation()
        if error is Conflict { throw error }
        // The task is about to be canceled.
        guard self.isInOwnTerm else { return }
        if activity == .rounds { self.shared.withLock { $0.hasFailed = true } }
        self.keeper.note(error.printableMessage, in: activity)
    }

    /// Whether the databases have no change of a later leader. With one, a round would look like another past.
    private var isInOwnTerm: Bool {
        self.member.state.current.view.term == self.term
            && self.engine.term(of: self.engine.currentIndex) ?? self.term <= self.term
    }

    /// Throws an error unless this member's copy may be trusted, and belongs to this term.
    func checkCopy() throws {
        let state = self.member.state.current
        guard self.isInOwnTerm else { throw CancellationError() }
        guard !state.isDisputed, state.damage == nil else {
            throw DqliteNodeError(.backup, "the leader's databases may differ from the other copies")
        }
    }

    // MARK: Rounds

    /// The result of looking for changes.
    private struct Look {
        /// The databases of the newest round. Their indexes may be higher than the stored ones.
        var databases: [BackupEntry]
        /// The beginning of the look, or `nil` if it was that of another leader.
        var start: ContinuousClock.Instant?
        var lackedDisk = false
        var isFirst = false
    }

    private func storeRounds() async throws {
        var look = Look(databases: self.newest.current?.databases ?? [], isFirst: true)
        // If the last leader has stored everything, the time since its last round was quiet, and is no hole.
        if look.databases.digests == self.beginning.digests { look.start = self.beginning.time }
        while true {
            let (start, request) = (ContinuousClock.now, self.keeper.status.current.requested)
            try await self.persist(.rounds) { look = try await self.storeRound(after: look) }
            if self.keeper.status.current.isEnding { try await self.lookForCopy() }
            self.keeper.status.change { $0.served = request }
            // Frequent rounds are small enough for the memory.
            let rest = max(.zero, start + self.settings.interval / (look.lackedDisk ? 10 : 1) - .now)
            try await self.keeper.status.wait(until: { $0.requested > request }, atMost: rest)
        }
    }

    /// Stores a round if anything has changed, or if the last one is old.
    private func storeRound(after look: Look) async throws -> Look {
        let (start, last, previous) = (ContinuousClock.now, self.newest.current?.round, look.databases)
        let shared = self.shared.withLock { $0 }
        let builder = RoundBuilder(
            engine: self.engine, sizes: self.settings.sizes,
            id: History.ID(term: self.term.rawValue, number: (last?.number ?? 0) + 1), previous: previous,
            bases: shared.bases, lost: shared.lost,
            pages: StagedPages(
                pagesPerPart: self.settings.sizes.part, path: self.keeper.data.directory.path + "/round.partial"))
        try self.checkCopy()
        let outcome = try await interruptible { try builder.build($0) }
        try self.checkCopy()
        self.keeper.note(outcome.problem ?? self.lastingLack(in: outcome.databases), in: .databases)
        self.keeper.note(last.flatMap(Self.disorder), in: .clock)
        if outcome.databases.count != previous.count || last != nil && last == shared.missingRound
            || last.map(self.hasLastedTooLong) == true
            || zip(previous, outcome.databases).contains(where: { $0.isOutdated(by: $1) })
        {
            // The time follows all snapshots, so a moment has no later change.
            let round = History.Round(
                term: builder.id.term, number: builder.id.number, previousTerm: last?.term ?? 0, time: .now,
                parts: builder.pages.checksums.count)
            var content = BackupObject(
                clusterNumber: self.cluster.number, link: BackupLink(round.id, index: outcome.index.rawValue),
                pagesPerPart: UInt32(builder.sizes.part), partChecksums: builder.pages.checksums,
                databases: outcome.databases, nextBase: BackupLink(term: round.term, number: shared.nextBase),
                entryChecksum: try await blocking { self.checksum(at: outcome.index) })
            if last?.term != round.term { content.termStart = self.beginning.index.rawValue }
            // A copy of this node may have taken over from the same round, and may have had a change first.
            if shared.attempted == 0, !look.isFirst { try await self.lookForCopy() }
            self.shared.withLock { $0.attempted = round.number }
            if let last, outcome.databases.map(\.digest) != previous.map(\.digest) {
                let earlier = look.start.map { round.time.milliseconds - Int64((.now - $0).wholeMilliseconds) }
                try await self.markHole(
                    before: round, since: earlier.map(DqliteBackupTime.init(milliseconds:)) ?? last.time)
            }
            try await self.upload(content, builder.pages, as: self.names.name(of: round))
            self.newest.change { $0 = Newest(round: round, databases: outcome.databases) }
            await self.removeClaims()
        }
        self.shared.withLock { $0.bases = $0.bases.filter { $0.value.link.number >= shared.nextBase } }
        let isComplete = outcome.problem == nil && outcome.databases.allSatisfy { $0.incompleteSince == 0 }
        self.keeper.status.change { [time = self.newest.current?.round.time] status in
            status.storedIndex = isComplete ? outcome.index : nil
            status.storedTime = time
            status.oldestTime = status.oldestTime ?? time
            if isComplete { status.completeAt = start }
        }
        return Look(databases: outcome.databases, start: start, lackedDisk: builder.pages.lacksDisk)
    }

    /// Only new rounds let moments expire and bases replace old objects. Without them, an idle cluster would keep
    /// deleted data for ever.
    private func hasLastedTooLong(_ round: History.Round) -> Bool {
        let age = Duration.milliseconds(History.length(of: round, until: .now))
        return self.isLeader && age >= self.settings.longestMoment
    }

    /// Names a database that cannot be restored, if the backup is behind.
    private func lastingLack(in databases: [BackupEntry]) -> String? {
        guard .now - self.keeper.status.current.completeAt > self.settings.tolerableLag,
            let entry = databases.first(where: { $0.incompleteSince != 0 })
        else { return nil }
        return
            "the database \(entry.name.debugDescription) cannot be restored from restore point "
            + "\(entry.incompleteSince) on, because no whole copy of it is stored yet"
    }

    /// Describes a clock that is more than a second behind a stored round.
    private static func disorder(after round: History.Round) -> String? {
        guard DqliteBackupTime.now.milliseconds < round.time.milliseconds - 1000 else { return nil }
        return "the leader's clock is before \(round.time), the time of restore point \(round.number); "
            + "one of the clocks is or was wrong, so you can choose some restore points only by their numbers"
    }

    /// Records that a round may have much older changes. Otherwise, that time would look like one without any.
    private func markHole(before round: History.Round, since: DqliteBackupTime) async throws {
        // A round that is a little late is no hole, unless the storage has failed.
        let hasFailed = self.shared.withLock { exchange(&$0.hasFailed, with: false) }
        let limit = self.settings.interval + .seconds(hasFailed ? 1 : 10)
        guard .milliseconds(round.time.milliseconds - since.milliseconds) > limit else { return }
        let name = self.names.name(ofHoleBefore: round.id, since: since)
        try await self.persist(.rounds) { try await self.storage.put(name, bytes: []) }
    }

    /// A node commits pages faster than zlib compresses them, which takes a fifth of a second for each part. A round
    /// therefore compresses one part for each second of the interval, and only its first one if a transfer or a stop
    /// waits for it.
    private func hasTimeToCompress(_ part: Int) -> Bool {
        let status: BackupStatus = self.keeper.status.current
        return part == 0 || part < self.settings.interval.components.seconds && status.requested <= status.served
    }

    /// Stores the same bytes until it succeeds. A request that has failed can still take effect, so the number of the
    /// round must never stand for other content.
    ///
    /// The pages are compressed only now, because a snapshot that stays open delays checkpoints.
    private func upload(_ content: BackupObject, _ pages: StagedPages, as name: String) async throws {
        let blocks: [Int: [PageBlock]] = Dictionary(grouping: content.blocks ?? [], by: \.part)
        let parts: Int = content.partChecksums.count
        var (content, rest): (BackupObject, [UInt8]) = (content, [])
        for part in 0...parts {
            let level: Zlib.Level? = self.hasTimeToCompress(part) ? .fast : nil
            let (bytes, sizes) = try await blocking {
                let records: [UInt8] = try part < parts ? pages.read(part) : pages.rest
                return PageBlock.pack(records, sizes: blocks[part, default: []].map(\.size), level: level)
            }
            content.blockSizes += sizes
            if part < parts {
                content.partChecksums[part] = StoredObject.checksum(of: bytes)
                try await self.persist(.rounds) {
                    try await self.storage.put(History.name(ofPart: part, of: name), bytes: bytes)
                }
            } else {
                rest = bytes
            }
        }
        let bytes = try await blocking { [content, rest] in StoredObject.bytes(of: content, rest: rest) }
        try await self.persist(.rounds) { try await self.storage.put(name, bytes: bytes) }
    }
}
