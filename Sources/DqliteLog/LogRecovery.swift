internal import DqliteFiles
internal import DqliteProtocol
package import DqliteRaft
internal import DqliteWire

/// Opens an existing log, or creates a new one.
///
/// The log writes records in groups, and writes a group only after the previous one is synced. A crash can therefore
/// tear only the last group. Any of its sectors may be missing, even if later ones are on disk.
///
/// If a record does not match its checksums, the records after it show whether the write was torn. Each record contains
/// the number of the last record that was synced when it was written. If a later record says that the invalid record
/// was synced, the log is damaged, and recovery rejects it. Otherwise, recovery treats the record as torn and truncates
/// the log there.
///
/// Damage to the last synced group looks like a torn write if nothing was written afterwards. Closing a log therefore
/// writes a mark record, and so does opening a log that was not closed. The mark proves that all records before it were
/// synced.
///
/// A write can be torn only in the last segment, and only after the records that were synced together with the
/// segment's header.
///
/// The manifest shows whether files are missing, shortened, or older than they were.
///
/// Recovery repairs the end of the log before it writes new records:
/// - It overwrites truncated bytes with zeros. Otherwise, a complete record of the torn group could follow a new record
///   and seem to belong to the log.
/// - It rewrites and syncs all records that are not proven to be synced. They may exist only in the operating system's
///   cache, where a failed sync may have marked them as written.
struct LogRecovery {
    /// The state and the files of an opened log.
    struct RecoveredLog {
        var machine: LogMachine
        var worker: LogWorker
        var termFiles: TermFiles
        var witnessFiles: WitnessFiles
        /// The files of the segments, by segment number.
        var files: [UInt64: any LogFile]
        /// The size of the torn write that was truncated, in bytes. Zero if there was none.
        var tornBytes: Int
    }

    private let fileSystem: any LogFileSystem
    private let configuration: LogConfiguration
    private var map = EntryMap(previousIndex: .zero, previousTerm: .zero)
    private var checkpoints: [DatabaseKey: CheckpointProgress] = [:]
    private var configurations = StoredConfigurations()
    private var segments: [Segment] = []
    private var files: [UInt64: any LogFile] = [:]
    private var nextRecord: UInt64 = 1
    /// The number of the last record that is known to be synced.
    private var lastSyncedRecord: UInt64 = 0
    /// Whether a mark record is needed to prove that the last records are synced.
    private var needsMark = true
    private var tornBytes = 0
    /// The manifest, or `nil` if this log has none.
    private var manifest: LogManifest?
    /// The bytes to write over the end of the last segment.
    private var repair: (offset: Int, bytes: [UInt8])?

    private init(fileSystem: any LogFileSystem, configuration: LogConfiguration) {
        self.fileSystem = fileSystem
        self.configuration = configuration
    }

    /// Opens the log, or creates one if there is none. Does not change any file until all files are verified.
    ///
    /// - Parameter newLogID: The ID for a new log.
    static func open(
        fileSystem: any LogFileSystem, configuration: LogConfiguration, newLogID: UInt64
    ) throws(LogError) -> RecoveredLog {
        do {
            var recovery = Self(fileSystem: fileSystem, configuration: configuration)
            return try recovery.run(newLogID: newLogID)
        } catch let error as FileError {
            throw LogError(reading: error)
        } catch let error as LogError {
            throw error
        } catch {
            preconditionFailure("recovery threw an unexpected error: \(error)")
        }
    }

    /// Reads a log without changing any file.
    static func content(of fileSystem: any LogFileSystem) throws(LogError) -> LogContent {
        do {
            var recovery = Self(fileSystem: fileSystem, configuration: LogConfiguration())
            let termFiles = try recovery.verify(Set(try fileSystem.names())).termFiles
            return LogContent(
                hardState: termFiles.state, lastIndex: recovery.map.lastIndex, lastTerm: recovery.map.lastTerm,
                configurations: recovery.configurations.elements, checkpoints: recovery.checkpoints)
        } catch let error as FileError {
            throw LogError(reading: error)
        } catch let error as LogError {
            throw error
        } catch {
            preconditionFailure("recovery threw an unexpected error: \(error)")
        }
    }

    /// Reads and checks all files. Returns the ID of the log, or `nil` if there is no segment, and the other files.
    private mutating func verify(
        _ names: Set<String>
    ) throws -> (logID: UInt64?, termFiles: TermFiles, manifest: TwinFiles<LogManifest>) {
        let termFiles = try TermFiles(fileSystem: self.fileSystem, existing: names)
        let manifest = try TwinFiles<LogManifest>(fileSystem: self.fileSystem, existing: names)
        let numbers = names.compactMap { Segment.number($0) }.sorted()
        let headers = try self.readHeaders(numbers)
        self.manifest = manifest.content
        if let known = self.manifest, let first = headers.first, first.logID != known.logID {
            guard !termFiles.promisesManifest else {
                throw LogError.damaged(
                    file: Segment.name(first.sequence), offset: 0, reason: "the header belongs to another log")
            }
            self.manifest = nil
        }
        try self.manifest?.check(numbers: numbers, isCurrent: termFiles.promisesManifest)
        for (header, next) in zip(headers, headers.dropFirst().map { $0 } + [nil]) {
            try self.read(header, next: next)
        }
        try self.manifest?.check(self.segments, lastRecord: self.nextRecord - 1)
        if self.segments.isEmpty, !names.isDisjoint(with: TermFiles.names) {
            throw LogError.damaged(
                file: Segment.name(1), offset: 0, reason: "all segments are missing, but the term files exist")
        }
        guard termFiles.hasValidFile || (names.isDisjoint(with: TermFiles.names) && self.map.lastTerm == .zero) else {
            throw LogError.damaged(
                file: TermFiles.names[0], offset: 0,
                reason: "both this file and \(TermFiles.names[1]) are missing or damaged")
        }
        guard termFiles.state.term >= self.map.lastTerm else {
            throw LogError.damaged(
                file: TermFiles.names[0], offset: 0,
                reason: "its term is \(termFiles.state.term), but the log contains entries of term \(self.map.lastTerm)"
            )
        }
        try self.manifest?.check(termFiles.state)
        if termFiles.promisesManifest, self.manifest == nil {
            throw LogError.damaged(
                file: LogManifest.fileNames[0], offset: 0,
                reason: "both this file and \(LogManifest.fileNames[1]) are missing or damaged")
        }
        return (headers.first?.logID, termFiles, manifest)
    }

    private mutating func run(newLogID: UInt64) throws -> RecoveredLog {
        // An earlier process may have created or renamed files without syncing the directory.
        try self.fileSystem.sync()
        let names = Set(try self.fileSystem.names())
        let found = try self.verify(names)
        let logID = found.logID ?? newLogID
        var (termFiles, manifest) = (found.termFiles, found.manifest)

        for name in [Segment.spareName, TermAndVote.newName, LogManifest.newName] where names.contains(name) {
            try self.fileSystem.remove(name)
        }
        let last = self.segments.last
        let file = last.flatMap { self.files[$0.number] }
        if let repair = self.repair { try file?.write(repair.bytes, at: repair.offset) }
        try file?.sync()

        // Keep only the newest configuration from before the first entry, as the log does when it removes segments.
        self.configurations.truncateHead(before: self.map.previousIndex.next)
        var worker = LogWorker(fileSystem: self.fileSystem, file: file, end: last?.end ?? 0)
        var machine = LogMachine(
            configuration: self.configuration, logID: logID, map: self.map, checkpoints: self.checkpoints,
            configurations: self.configurations, segments: self.segments, lastRecord: self.nextRecord - 1)
        if self.needsMark {
            do {
                while !(try machine.accept(Record(.mark))) { try self.perform(&machine, &worker) }
            } catch LogError.noSpace where !self.segments.isEmpty {
                // The disk is full. Open the log anyway, because it can be read without the mark.
            }
            while !machine.isIdle { try self.perform(&machine, &worker) }
        }
        // The term files may not be durable yet, so the manifest keeps the term that it has.
        machine.hardState = self.manifest?.hardState ?? HardState()
        do throws(FileError) {
            try manifest.start(fileSystem: self.fileSystem, machine.manifest)
            machine.saved(machine.manifest)
            worker.manifest = manifest
        } catch {
            // If the disk is full, the log runs without a manifest, and the term files say so.
            guard error.isDiskFull, error.operation == .create || error.operation == .allocate else { throw error }
            try? self.fileSystem.remove(LogManifest.newName)
        }
        try termFiles.start(fileSystem: self.fileSystem, hasManifest: worker.manifest != nil)
        machine.hardState = termFiles.state
        return RecoveredLog(
            machine: machine, worker: worker, termFiles: termFiles,
            witnessFiles: try WitnessFiles(fileSystem: self.fileSystem, existing: names), files: self.files,
            tornBytes: self.tornBytes)
    }

    private mutating func perform(_ machine: inout LogMachine, _ worker: inout LogWorker) throws {
        guard let action = machine.nextAction() else { preconditionFailure("the log has no action to perform") }
        let result = worker.result(of: action)
        _ = machine.finished(result)
        if case .begin(let segment, _) = action { self.files[segment.number] = worker.file }
        if let failure = machine.failure { throw failure }
    }

    // MARK: Reading

    /// Opens the segments, and returns their headers.
    private mutating func readHeaders(_ numbers: [UInt64]) throws -> [SegmentHeader] {
        var headers: [SegmentHeader] = []
        for number in numbers {
            let name = Segment.name(number)
            if let previous = headers.last?.sequence, previous + 1 != number {
                throw LogError.missing(Segment.name(previous + 1))
            }
            let file = try self.fileSystem.open(name)
            let bytes = try file.bytes(0..<min(Segment.headerSize, file.size))
            if FileFormat.newer(in: bytes) != nil { throw LogError.newer(file: name) }
            guard let header = bytes.withUnsafeBytes({ SegmentHeader(sealed: $0) }) else {
                throw LogError.damaged(file: name, offset: 0, reason: "the header does not match its checksum")
            }
            guard header.sequence == number, header.logID == headers.first?.logID ?? header.logID else {
                throw LogError.damaged(file: name, offset: 0, reason: "the header belongs to another segment or log")
            }
            headers.append(header)
            self.files[number] = file
        }
        return headers
    }

    private mutating func read(_ header: SegmentHeader, next: SegmentHeader?) throws {
        let name = Segment.name(header.sequence)
        if self.segments.isEmpty {
            self.nextRecord = header.firstRecord
            self.map = EntryMap(
                previousIndex: LogIndex(header.previousIndex), previousTerm: Term(header.previousTerm))
        }
        guard header.firstRecord == self.nextRecord, header.previousIndex == self.map.lastIndex.rawValue,
            header.previousTerm == self.map.lastTerm.rawValue
        else { throw LogError.damaged(file: name, offset: 0, reason: "the segment does not continue the previous one") }
        self.lastSyncedRecord = max(self.lastSyncedRecord, header.firstRecord + header.carriedRecords - 1)

        let file = self.files[header.sequence]!
        var bytes = try file.bytes(0..<file.size)
        let (end, offsets) = try bytes.withUnsafeBytes { memory in
            var cursor = SegmentCursor(memory, at: Segment.headerSize, logID: header.logID)
            var offsets: [Int] = []
            while self.nextRecord != next?.firstRecord {
                let offset = cursor.offset
                var ahead = cursor
                guard let record = ahead.next(), record.header.sequence == self.nextRecord else {
                    try self.checkEnd(cursor, name: name, isLast: next == nil)
                    break
                }
                cursor = ahead
                if record.header.type.rawValue > RecordType.configuration.rawValue { throw LogError.newer(file: name) }
                guard try self.apply(record, segment: header.sequence, offset: offset) else {
                    throw LogError.damaged(
                        file: name, offset: offset, reason: "the record is invalid or does not continue the log")
                }
                self.lastSyncedRecord = max(self.lastSyncedRecord, record.header.synced)
                self.needsMark = self.lastSyncedRecord + (record.header.type == .mark ? 1 : 0) < self.nextRecord
                self.nextRecord += 1
                offsets.append(offset)
            }
            return (cursor.offset, offsets)
        }
        self.segments.append(Segment(number: header.sequence, size: file.size, end: end))
        guard next == nil else { return }

        // Space that was never written contains zeros.
        let used = bytes.withUnsafeBytes { $0.sizeWithoutTrailingZeros }
        self.tornBytes = max(0, used - end)
        let unproven = self.lastSyncedRecord + 1 - header.firstRecord
        let repairedFrom = unproven < UInt64(offsets.count) ? offsets[Int(unproven)] : end
        if repairedFrom < max(used, end) {
            for offset in min(end, used)..<used { bytes[offset] = 0 }
            self.repair = (repairedFrom, Array(bytes[repairedFrom..<max(used, end)]))
        }
    }

    /// Checks the rest of a segment after its last valid record. Throws an error if a synced record is missing there.
    /// Otherwise, the remaining bytes can be truncated.
    private func checkEnd(_ cursor: SegmentCursor, name: String, isLast: Bool) throws(LogError) {
        let reason: String
        if !isLast {
            reason = "record \(self.nextRecord) is invalid, but the next segment starts after it"
        } else if self.nextRecord <= self.lastSyncedRecord {
            reason = "record \(self.nextRecord) is invalid, but record \(self.lastSyncedRecord) was synced"
        } else if cursor.isCutOff(self.nextRecord) {
            // A segment has its final size before it gets its name, so a torn write cannot shorten it.
            reason = "the file ends in the middle of record \(self.nextRecord)"
        } else if let proof = cursor.proofOfSync(of: self.nextRecord) {
            reason = "record \(self.nextRecord) is invalid, but was synced before byte \(proof) was written"
        } else {
            return
        }
        throw .damaged(file: name, offset: cursor.offset, reason: reason)
    }

    /// Applies a record to the state. Returns `false` if the record is invalid or does not follow the previous ones.
    private mutating func apply(
        _ record: SegmentCursor.ValidRecord, segment: UInt64, offset: Int
    ) throws(WireError) -> Bool {
        guard let effect = try? record.effect(withData: false) else { return false }
        switch effect {
        case .entries(let entries):
            guard entries[0].index == self.map.lastIndex.next else { return false }
            var term = self.map.lastTerm
            for entry in entries {
                guard entry.term >= term else { return false }
                term = entry.term
            }
            self.map.append(entries, segment: segment, offset: offset)
            self.configurations.append(entries)
        case .checkpoint(let database, let progress):
            self.checkpoints[DatabaseKey(database)] = progress == CheckpointProgress() ? nil : progress
        case .cut(let index, let term):
            // If the entry was in a segment that has been removed, assume that the log contained it.
            if self.map.term(of: index) == term || index < self.map.previousIndex {
                self.configurations.truncate(after: index)
            } else {
                self.configurations = StoredConfigurations()
            }
            self.map.truncate(after: index, term: term)
        case .mark: break
        case .configuration(let stored): self.configurations.add(stored)
        }
        return true
    }
}

/// The last entry, the term and vote, the configurations, and the checkpoints of a log.
package struct LogContent: Hashable, Sendable {
    package var hardState: HardState
    /// The index of the last entry, or of the last snapshot if the log is empty.
    package var lastIndex: LogIndex
    /// The term of the entry at ``lastIndex``.
    package var lastTerm: Term
    /// The cluster configurations in the log's entries, and some from before the first entry.
    package var configurations: [StoredConfiguration]
    /// The checkpoint progress of each database, by name.
    package var checkpoints: [DatabaseKey: CheckpointProgress]
}
