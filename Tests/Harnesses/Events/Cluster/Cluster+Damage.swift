import DqliteLog
import DqliteNode
import DqliteRaft
import LogSimulation
import TestSupport

/// The ways in which a file can be damaged.
enum FileDamage: CaseIterable { case changed, shortened, deleted, swapped, older, unreadable }

/// Damaged files and restored disks. Nothing repairs a file here: a node that is damaged loses its disks, as soon as it
/// cannot start or Raft allows it.
extension Cluster {
    /// Returns `true` if the other voters are a majority with intact data, and can reach each other without `host`.
    /// If the plan damages a majority, one such voter is enough, unless it lags, because a damaged node sends no
    /// snapshot.
    func maySpoil(_ host: Host) -> Bool {
        guard let raft = self.leader?.node?.raft, raft.configurationIndex <= raft.commitIndex,
            raft.configuration[host.id]?.address == host.address
        else { return false }
        func match(_ id: NodeID) -> LogIndex { raft.peers.first { $0.id == id }?.match ?? raft.lastIndex }
        let intact = raft.configuration.servers.filter { server in
            let other = self.hosts[Int(server.id.rawValue) - 1]
            return other !== host && other.isIntact && server.role == .voter && server.directory == other.identity
                && server.address == other.address && match(server.id) >= raft.configurationIndex
        }
        return intact.count > raft.configuration.servers.count / 2
            || self.plan.storage.damagesMajority && intact.contains { match($0.id) >= raft.commitIndex }
    }

    /// Whether a damaged voter leads, and every intact voter has fallen so far behind that it needs a snapshot.
    ///
    /// A real node then repairs the single database that is damaged. The nodes of this simulator cannot do that.
    var lacksSenderOfSnapshot: Bool {
        guard self.plan.storage.damagesMajority, let raft = self.leader?.node?.raft, raft.isDamaged else {
            return false
        }
        let intact = raft.peers.filter {
            raft.configuration.isVoter($0.id) && self.hosts[Int($0.id.rawValue) - 1].isIntact
        }
        return !intact.isEmpty && intact.allSatisfy(\.needsSnapshot)
    }

    // MARK: Restored disks

    /// Restores a copy of a voter's disks that is up to three seconds old. The voter may then lack entries and votes
    /// that it has promised to keep.
    func restoreDisks() {
        let host = self.victim()
        guard host.node != nil, !host.isDamaged, !host.directory.isInstalling else { return }
        let (copies, identity) = (host.disks.map(\.files), host.identity)
        self.after(.milliseconds(100)...(.seconds(3))) { [unowned self] in
            guard self.injectsFaults, host.identity == identity, self.maySpoil(host) else { return }
            self.crash(host, power: true) {
                self.trace(host.id, "gets an old copy of its disks")
                self.checks.count("restored disks")
                host.restore(copies)
            }
        }
    }

    /// Returns `true` if a directory that has lost data cannot take part in an election, because every other member has
    /// saved a later state of it. Under random faults, no time shows whether a restore is outside the residual of rule
    /// 47. ``restoreWithoutFlag(_:)`` covers the others.
    private func isExposed(_ host: Host, _ log: SteppedLog) -> Bool {
        let pulse: UInt64 = log.witnessState.flatMap { $0.directory == host.identity ? $0.pulse : nil } ?? 0
        return self.hosts.prefix(self.plan.voters).allSatisfy { other in
            if other === host { return true }
            guard other.isIntact, let state = other.witnessState, state.directory == other.identity,
                let sighting = state.sightings.first(where: { $0.node == host.id && $0.directory == host.identity })
            else { return false }
            return (sighting.pulse, sighting.index) > (pulse, log.lastIndex)
        }
    }

    /// Notes whether the log of a node that starts has lost data. If such a directory has no witnesses, gives it a new
    /// identity, as an operator does with `--restored`.
    func examineLog(_ log: SteppedLog, of host: Host) throws(LogError) {
        if host.isDamaged {
            if host.promisedLog.isBroken(by: log) { host.lostData() }
            // The engine would find that its file does not match the digest in the log. An intact log lacks only
            // records that were not durable.
            let (checkpoint, promised) = (log.checkpoint(), host.promisedLog.checkpoint)
            let lacksRecord = checkpoint.intent < promised.intent || checkpoint.done < promised.done
            if !self.plan.usesEngine, self.plan.storage.logDamage > 0, lacksRecord {
                throw .damaged(file: "the log", offset: 0, reason: "it lacks a checkpoint of the model")
            }
        }
        guard host.reliesOnWitnesses else { return }
        if host.isOutsideResidual || self.isExposed(host, log) {
            return self.checks.count("starts that rely on witnesses")
        }
        self.trace(host.id, "starts with --restored")
        self.checks.count(host.isDamaged ? "unnoticed losses of a log without witnesses" : "starts with --restored")
        host.renew(DirectoryID(rawValue: self.random.next()))
    }

    // MARK: Damaged files

    /// Damages a file of a machine, which is running, is down already, or stops for this.
    func damageFile() {
        let host = self.victim()
        // Files of this time are the older ones.
        let name = self.random.pick(self.databases)
        let (log, database, identity) = (host.logDisk.files, host.stored(name), host.identity)
        self.after(.milliseconds(10)...(.seconds(2))) { [unowned self] in
            guard self.injectsFaults, host.identity == identity, self.maySpoil(host) else { return }
            if self.random.once(in: 2) { self.crash(host, power: self.random.once(in: 2)) }
            if self.hosts.contains(where: { $0 !== host && $0.isDamaged }) { self.checks.count("overlapping damages") }
            let damage = self.random.pick(FileDamage.allCases)
            if self.random.below(10) < self.plan.storage.logDamage {
                self.damageLog(of: host, damage, older: log)
            } else {
                self.damageDatabase(name, of: host, damage, older: database)
            }
        }
    }

    /// Does what a node does each time that it finds its log damaged: it answers the other voters until they have a
    /// leader, and then gives up its data. Outside a drill, an operator ends a long wait in the same way.
    func awaitLeader(onDamaged host: Host) {
        let since: VirtualTime = host.waitsForLeaderSince ?? self.now
        host.waitsForLeaderSince = since
        let hasLeader: Bool = self.hosts.contains { $0.node?.driver.holdsLease == true }
        if hasLeader || (self.outage == nil && self.now - since > self.timeout * 8) {
            self.checks.count("damaged logs replaced")
            return self.replaceDisks(of: host)
        }
        guard self.defect != .silentWhenDamaged, var answer = (try? LogRemains(fileSystem: host.logDisk))?.answer else {
            return
        }
        if self.defect == .answersWithEmptyLog { (answer.lastLogTerm, answer.lastLogIndex) = (.zero, .zero) }
        self.checks.count("answers from damaged logs")
        for other in self.hosts where other !== host {
            self.send(.raft(.requestVote(answer)), from: host.id, to: other.id)
        }
    }

    /// Cuts the end off the segment with the newest records, or off an older one.
    func cutLog(of host: Host) {
        let segments: [String: [UInt8]] = host.logDisk.files.filter { $0.key.hasPrefix("segment-0") }
        let names: [String] = segments.keys.sorted()
        let name: String = self.random.once(in: 2) ? names[names.count - 1] : self.random.pick(names)
        self.count(.shortened, to: name, kind: "log files", on: host)
        host.isDamaged = true
        host.logDisk.overwrite(name, with: self.spoiled(segments[name] ?? [], .shortened))
    }

    func count(_ damage: FileDamage, to file: String, kind: String, on host: Host) {
        self.trace(host.id, "suffers damage to \(file): \(damage)")
        self.checks.count("damaged \(kind): \(damage)")
        self.checks.count("damaged files of \(host.node == nil ? "stopped" : "running") nodes")
    }

    private func damageLog(of host: Host, _ damage: FileDamage, older: [String: [UInt8]]) {
        let (disk, files) = (host.logDisk, host.logDisk.files)
        guard !files.isEmpty else { return }
        let (name, other) = (self.random.pick(files.keys.sorted()), self.random.pick(files.keys.sorted()))
        self.count(damage, to: name, kind: "log files", on: host)
        host.isDamaged = true
        if [name, other].contains(where: { $0.hasPrefix("witness") }) { host.mayHaveLostPulse = true }
        switch damage {
        case .changed, .shortened: disk.overwrite(name, with: self.spoiled(files[name] ?? [], damage))
        case .deleted: disk.overwrite(name, with: nil)
        case .older: disk.overwrite(name, with: older[name])
        case .unreadable: disk.makeUnreadable(name)
        case .swapped:
            disk.overwrite(name, with: files[other])
            disk.overwrite(other, with: files[name])
        }
    }

    /// Returns the bytes of a file that was changed or shortened. Prefers the part before the zeros at the end.
    func spoiled(_ bytes: [UInt8], _ damage: FileDamage) -> [UInt8] {
        guard !bytes.isEmpty else { return bytes }
        let used = self.random.once(in: 5) ? bytes.count : (bytes.lastIndex { $0 != 0 } ?? 0) + 1
        let position = self.random.below(used)
        if damage == .shortened { return Array(bytes.prefix(self.random.pick([0, position, position / 4096 * 4096]))) }
        var changed = bytes
        if self.random.once(in: 3) {
            for offset in position..<min(position + SimulatedDisk.sector, bytes.count) { changed[offset] = 0 }
        } else {
            changed[position] ^= 1 << UInt8(self.random.below(8))
        }
        return changed
    }
}

extension Node {
    /// Tells Raft that the database has found damage.
    func foundDamage(_ problem: String) {
        guard self.host.isDamaged else {
            return self.cluster.checks.report("node \(self.id) raises a false alarm: \(problem)")
        }
        self.trace("finds damage: \(problem)")
        self.driver.append(.damaged)
    }

    /// Restarts this node with empty disks.
    func loseDisksSoon() {
        self.after(.zero...(.milliseconds(200))) {
            self.cluster.checks.count("damaged databases replaced")
            self.cluster.crash(self.host, power: false) { self.cluster.replaceDisks(of: self.host) }
        }
    }

    /// Checks the state of Raft, in release builds too, and notes if this node has recovered from a loss of data.
    func checkRaft() {
        if let broken = self.driver.inspect({ $0.raft.brokenInvariant }) {
            self.cluster.checks.report("node \(self.id) breaks an invariant of Raft: \(broken)")
        }
        guard self.host.reliesOnWitnesses else { return }
        let raft = self.raft
        if raft.leader != nil, !raft.isRestored, raft.term(at: raft.commitIndex) == raft.term,
            raft.durableIndex >= min(self.host.promisedLog.lastIndex, self.cluster.checks.committedIndex)
        {
            self.host.reliesOnWitnesses = false
            self.host.isOutsideResidual = false
        }
    }
}

/// The state of a log when its process ended.
struct PromisedLog {
    var lastIndex = LogIndex.zero
    var hardState = HardState()
    var checkpoint = CheckpointProgress()

    init() {}

    init(_ log: SteppedLog) {
        self.lastIndex = log.durableIndex
        self.hardState = log.hardState
        self.checkpoint = log.checkpoint()
    }

    /// Returns `true` if a log lacks entries or the vote.
    func isBroken(by log: SteppedLog) -> Bool {
        log.lastIndex < self.lastIndex || log.hardState.term < self.hardState.term
            || (log.hardState.term == self.hardState.term && log.hardState.vote == nil && self.hardState.vote != nil)
    }
}
