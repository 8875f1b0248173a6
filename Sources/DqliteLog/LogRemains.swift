internal import DqliteFiles
internal import DqliteProtocol
package import DqliteRaft
internal import DqliteWire

/// Everything that can be read from a log that may be damaged. Reading changes no file, and needs memory for one
/// segment.
///
/// A node must never run with these remains, because they can lack entries that it has acknowledged.
package struct LogRemains: Sendable {
    /// Consecutive entries that belong together.
    package struct Run: Sendable {
        fileprivate var map: EntryMap
        /// The checkpoint progress at the end of the run, if records were lost afterwards that may have truncated it.
        /// Its entries then fit only the database files whose progress has not changed since.
        package fileprivate(set) var checkpointsBeforeDoubt: [DatabaseKey: CheckpointProgress]?

        /// The index of the entry before the first one.
        package var previousIndex: LogIndex { self.map.previousIndex }
        package var lastIndex: LogIndex { self.map.lastIndex }
    }

    /// The reasons why a node would not open the log, and damage that it would repair. Empty if the log is intact.
    package private(set) var problems: [LogError] = []
    /// The entries, oldest first. Entries were lost between two runs.
    package private(set) var runs: [Run] = []
    /// Whether no record is known to be lost before the first readable one.
    package private(set) var hasStart = true
    /// Whether no record is known to be lost after the last readable one.
    package private(set) var hasEnd = true
    /// The newest readable checkpoint progress of each database.
    package private(set) var checkpoints: [DatabaseKey: CheckpointProgress] = [:]
    /// The readable cluster configurations, oldest first.
    package var configurations: [StoredConfiguration] { self.stored.elements }

    /// The state that the node has saved beside its log, or `nil` if that cannot be read.
    package private(set) var witnessState: WitnessState?

    /// The pre-vote that tells the other voters how much these remains can have, or `nil` if that is not known.
    package var answer: DqliteRaft.RequestVote? {
        let last: EntryMap? = self.runs.last?.map
        return self.witnessState?.answer(endingAt: (last?.lastTerm ?? .zero, last?.lastIndex ?? .zero), in: self.term)
    }

    private var term = Term.zero
    private var stored = StoredConfigurations()
    private var logID: UInt64 = 0
    private var segments: [UInt64: (file: any LogFile, end: Int)] = [:]
    private var lastRecord: UInt64 = 0
    /// The checkpoint progress before lost records, until it is known whether the last run continues after them.
    private var beforeGap: [DatabaseKey: CheckpointProgress]?

    /// Reads the log in a directory. No other log may use it at the same time.
    ///
    /// - Throws: An error that damage does not explain, such as a lack of file descriptors.
    package init(directory path: String) throws(LogError) {
        let directory: LogDirectory
        do throws(FileError) {
            directory = try LogDirectory(reading: path)
        } catch {
            guard error.isDamage else { throw .failed(error) }
            self.problems = [LogError(reading: error)]
            self.hasStart = false
            self.hasEnd = false
            return
        }
        try self.read(directory)
    }

    package init(fileSystem: any LogFileSystem) throws(LogError) { try self.read(fileSystem) }

    /// Returns at least one entry from the start of a range, which must be inside the run.
    package func entries(in range: ClosedRange<LogIndex>, of run: Run, maximumSize: Int) throws(LogError) -> [Entry] {
        let part = run.map.part(for: range) { self.segments[$0]!.end }
        return try part.read(self.segments[part.segment]!.file, logID: self.logID, maximumSize: maximumSize)
    }

    // MARK: Files

    private struct Found {
        let name: String
        let number: UInt64
        let file: any LogFile
        let header: SegmentHeader?
    }

    private mutating func read(_ fileSystem: any LogFileSystem) throws(LogError) {
        var verdict: LogError?
        do throws(LogError) {
            _ = try LogRecovery.content(of: fileSystem)
        } catch {
            if case .failed = error { throw error }
            verdict = error
        }
        let names = Set((try? fileSystem.names()) ?? [])
        let terms = try? TermFiles(fileSystem: fileSystem, existing: names)
        let manifests = try? TwinFiles<LogManifest>(fileSystem: fileSystem, existing: names)
        self.term = terms?.state.term ?? .zero
        self.witnessState = (try? TwinFiles<WitnessRecord>(fileSystem: fileSystem, existing: names))?.content
            .map(WitnessState.init)
        let found = Self.segments(among: names, in: fileSystem)
        let ids = found.compactMap(\.header?.logID)
        var manifest = manifests?.content
        if let id = manifest?.logID, !ids.isEmpty, !ids.contains(id) { manifest = nil }
        // A damaged header can still contain the right ID. The checksums of the records show whether it does.
        self.logID =
            manifest?.logID ?? ids.max { one, other in ids.count { $0 == one } < ids.count { $0 == other } }
            ?? (try? found.last?.file.bytes(48..<56))?.reversed().reduce(0) { $0 << 8 | UInt64($1) } ?? 0

        var endsWithZeros = false
        for segment in found where segment.header.map({ $0.logID == self.logID }) ?? true {
            endsWithZeros = self.read(segment, isIntact: verdict == nil)
        }
        if let verdict {
            let (first, last) = (self.segments.keys.min() ?? .max, self.segments.keys.max() ?? 0)
            let required = terms?.promisesManifest == false ? found.first?.number : manifest?.firstSegment
            let isManifestLost = manifest == nil && terms?.promisesManifest != false
            self.hasStart = self.hasStart && first <= required ?? 1
            self.hasEnd =
                endsWithZeros && self.beforeGap == nil && !isManifestLost
                && last == names.compactMap { Segment.number($0) }.max()
                && last >= manifest?.lastSegment ?? 0 && self.lastRecord >= manifest?.syncedRecord ?? 0
                && manifest?.size(ofSegment: last).map { $0 == self.segments[last]?.file.size } ?? true
            if !self.hasEnd { self.doubtRuns() }
            self.problems = [verdict] + self.problems.filter { $0.file != verdict.file }
        } else if let terms, self.runs.last?.lastIndex ?? .zero > .zero {
            var invalid = TermAndVote.fileNames.filter { terms.files.files[$0] == nil }
            if terms.promisesManifest { invalid += LogManifest.fileNames.filter { manifests?.files[$0] == nil } }
            self.problems = invalid.map {
                .damaged(file: $0, offset: 0, reason: "the file is missing or invalid; a start of the node restores it")
            }
        }
    }

    /// Opens the segments, and sorts them by the numbers in their headers, because files may have been swapped.
    private static func segments(among names: Set<String>, in fileSystem: any LogFileSystem) -> [Found] {
        names.compactMap { name -> Found? in
            guard let number = Segment.number(name), let opened = try? fileSystem.open(name) else { return nil }
            let file = ForgivingFile(file: opened)
            let header = (try? file.bytes(0..<Segment.headerSize))?.withUnsafeBytes { SegmentHeader(sealed: $0) }
            return Found(name: name, number: header?.sequence ?? number, file: file, header: header)
        }.sorted { ($0.number, $0.name) < ($1.number, $1.name) }
    }

    // MARK: Records

    /// Reads the records of a segment. Returns `true` if only zeros follow the last one.
    ///
    /// - Parameter isIntact: Whether the log is intact, so that an invalid record is the start of a torn write.
    private mutating func read(_ segment: Found, isIntact: Bool) -> Bool {
        guard self.segments[segment.number] == nil, segment.file.size >= Segment.headerSize,
            let bytes = try? segment.file.bytes(0..<segment.file.size)
        else { return false }
        if let header = segment.header, header.firstRecord > self.lastRecord {
            if self.lastRecord > 0, header.firstRecord != self.lastRecord + 1 {
                let previous = segment.number - 1
                self.lost(before: header.firstRecord, in: Segment.name(previous), at: self.segments[previous]?.end ?? 0)
            }
            self.lastRecord = header.firstRecord - 1
            self.continueRun(after: LogIndex(header.previousIndex), term: Term(header.previousTerm))
        }
        return bytes.withUnsafeBytes { memory in
            var cursor = SegmentCursor(memory, at: Segment.headerSize, logID: self.logID)
            var end = Segment.headerSize
            while let (record, offset) = cursor.next(after: self.lastRecord) {
                guard let effect = try? record.effect(withData: false) else { continue }
                let isFirst = self.segments.isEmpty && offset == Segment.headerSize
                if record.header.sequence != self.lastRecord + 1, !isFirst {
                    if isIntact { break }
                    if self.runs.isEmpty { self.hasStart = false }
                    self.lost(before: record.header.sequence, in: segment.name, at: end)
                }
                self.apply(effect, segment: segment.number, offset: offset)
                self.lastRecord = record.header.sequence
                end = cursor.offset
                self.segments[segment.number] = (segment.file, end)
            }
            if segment.header != nil { self.segments[segment.number] = (segment.file, end) }
            return memory.sizeWithoutTrailingZeros <= end
        }
    }

    private mutating func lost(before record: UInt64, in file: String, at offset: Int) {
        self.beforeGap = self.beforeGap ?? self.checkpoints
        guard self.problems.last?.file != file else { return }
        self.problems.append(
            .damaged(file: file, offset: offset, reason: "the records before record \(record) are missing or invalid"))
    }

    /// Prepares the last run for the entries after `index`, or starts a new run.
    ///
    /// - Parameter term: The term of the entry at `index`, or of the next one. Entries of the same term come from the
    ///   same leader, so an equal term proves that lost records have not replaced the entries of the last run.
    private mutating func continueRun(after index: LogIndex, term: Term) {
        defer { self.beforeGap = nil }
        if let last = self.runs.indices.last {
            let map = self.runs[last].map
            if self.beforeGap == nil, map.lastIndex == index, map.lastTerm <= term { return }
            let isConfirmed = map.lastTerm == term && map.lastIndex <= index
            if isConfirmed, map.lastIndex == index {
                // The next record needs a location of its own, so that readers skip the invalid bytes.
                return self.runs[last].map.truncate(after: index, term: term)
            }
            if !isConfirmed { self.doubtRuns() }
            self.truncateRuns(after: index)
        }
        self.runs.append(Run(map: EntryMap(previousIndex: index, previousTerm: term)))
    }

    private mutating func doubtRuns() {
        for position in self.runs.indices where self.runs[position].checkpointsBeforeDoubt == nil {
            self.runs[position].checkpointsBeforeDoubt = self.beforeGap ?? self.checkpoints
        }
    }

    private mutating func truncateRuns(after index: LogIndex) {
        self.runs.removeAll { $0.previousIndex > index }
        for position in self.runs.indices {
            if let term = self.runs[position].map.term(of: index) {
                self.runs[position].map.truncate(after: index, term: term)
            }
        }
    }

    private mutating func apply(_ effect: Record.Effect, segment: UInt64, offset: Int) {
        switch effect {
        case .entries(let entries):
            self.continueRun(after: entries[0].index.previous, term: entries[0].term)
            self.runs[self.runs.count - 1].map.append(entries, segment: segment, offset: offset)
            for entry in entries where entry.kind == .configuration {
                self.stored.add(StoredConfiguration(index: entry.index, data: entry.data))
            }
        case .checkpoint(let database, let progress):
            self.checkpoints[DatabaseKey(database)] = progress == CheckpointProgress() ? nil : progress
        case .cut(let index, let term):
            self.truncateRuns(after: index)
            self.stored.truncate(after: index)
            // If the log lacks this entry, a snapshot has replaced it.
            if self.beforeGap == nil, self.runs.last?.map.term(of: index) != term { _ = self.runs.popLast() }
            self.continueRun(after: index, term: term)
        case .mark: break
        case .configuration(let stored): self.stored.add(stored)
        }
    }
}

/// A file in which unreadable blocks contain zeros.
private struct ForgivingFile: LogFile {
    let file: any LogFile

    var size: Int { self.file.size }

    func read(into memory: UnsafeMutableRawBufferPointer, at offset: Int) {
        if (try? self.file.read(into: memory, at: offset)) != nil { return }
        var start = 0
        while start < memory.count {
            let end = min(memory.count, start + 4096 - (offset + start) % 4096)
            let block = UnsafeMutableRawBufferPointer(rebasing: memory[start..<end])
            if (try? self.file.read(into: block, at: offset + start)) == nil {
                block.initializeMemory(as: UInt8.self, repeating: 0)
            }
            start = end
        }
    }

    func write(_ buffers: [UnsafeRawBufferPointer], at offset: Int) { preconditionFailure("the file is only read") }
    func sync() {}
}

extension LogError {
    /// The name of the file that is damaged or newer, or `nil` for other errors.
    package var file: String? {
        switch self {
        case .damaged(let file, _, _), .newer(let file): file
        default: nil
        }
    }
}

extension Log {
    /// Returns the cluster configurations that can still be read from a log that may be damaged, oldest first. No log
    /// may use the directory at the same time.
    package static func readableConfigurations(ofDirectory path: String) -> [StoredConfiguration] {
        (try? LogRemains(directory: path))?.configurations ?? []
    }
}
