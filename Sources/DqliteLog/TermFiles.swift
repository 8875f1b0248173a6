internal import DqliteProtocol
internal import DqliteRaft

/// The two files that contain the term and vote.
///
/// A crash can tear only the file that is being written. The other file then contains the state that was saved last.
/// Each state is written to both files, one after the other, so that the state survives later damage to one file.
struct TermFiles: Sendable {
    static let names = ["term-1", "term-2"]
    static let newName = "term-new"
    private static let size = 48

    private(set) var state = HardState()
    private var version: UInt64 = 0
    /// The valid files, by name.
    private var files: [String: any LogFile] = [:]

    /// Reads the existing files.
    init(fileSystem: any LogFileSystem, existing: Set<String>) throws {
        var suspects: [String] = []
        for name in Self.names where existing.contains(name) {
            let file = try fileSystem.open(name)
            let bytes = try file.bytes(0..<min(file.size, Self.size))
            if FileFormat.newer(in: bytes) != nil {
                // If only the number of the format has changed, the file may be damaged, and the other one repairs it.
                guard Self.differsOnlyInFormat(bytes) else { throw LogError.newer(file: name) }
                suspects.append(name)
            }
            guard file.size == Self.size else { continue }
            guard let found = bytes.withUnsafeBytes({ TermAndVote(sealed: $0) }) else { continue }
            self.files[name] = file
            guard found.version > self.version else { continue }
            self.version = found.version
            self.state = HardState(term: Term(found.term), vote: found.votedFor == 0 ? nil : NodeID(found.votedFor))
        }
        if let name = suspects.first, !self.hasValidFile { throw LogError.newer(file: name) }
    }

    private static func differsOnlyInFormat(_ bytes: [UInt8]) -> Bool {
        var known = bytes
        known.replaceSubrange(8..<12, with: [1, 0, 0, 0])
        return known.withUnsafeBytes { TermAndVote(sealed: $0) } != nil
    }

    /// Whether at least one file is valid.
    var hasValidFile: Bool { self.version > 0 }

    /// Creates missing files, replaces damaged ones, and saves the state again, because it may not be durable yet.
    mutating func start(fileSystem: any LogFileSystem) throws(LogFileError) {
        for name in Self.names where self.files[name] == nil {
            // If the other file is valid, it contains the current version, so the next version belongs in this one.
            let file = try fileSystem.create(Self.newName, size: Self.size)
            self.files[name] = file
            try self.write(self.state)
            try fileSystem.rename(Self.newName, to: name)
            try fileSystem.sync()
            self.files[name] = try fileSystem.open(name)
        }
        try self.save(self.state)
    }

    /// Saves the state, which is durable when this method returns.
    mutating func save(_ state: HardState) throws(LogFileError) {
        try self.write(state)
        try self.write(state)
        self.state = state
    }

    /// Writes the next version. Odd versions belong in the first file.
    private mutating func write(_ state: HardState) throws(LogFileError) {
        let record = TermAndVote(
            version: self.version + 1, term: state.term.rawValue, votedFor: state.vote?.rawValue ?? 0)
        guard let file = self.files[Self.names[Int(self.version % 2)]] else {
            preconditionFailure("the term files are not open")
        }
        try file.write(record.sealedBytes(), at: 0)
        try file.sync()
        self.version += 1
    }
}

extension LogFile {
    /// Reads a part of the file.
    func bytes(_ range: Range<Int>) throws(LogFileError) -> [UInt8] {
        var failure: LogFileError?
        let bytes = [UInt8](unsafeUninitializedCapacity: range.count) { memory, count in
            do throws(LogFileError) {
                try self.read(into: UnsafeMutableRawBufferPointer(memory), at: range.lowerBound)
                count = range.count
            } catch {
                failure = error
            }
        }
        if let failure { throw failure }
        return bytes
    }

    func write(_ bytes: [UInt8], at offset: Int) throws(LogFileError) {
        let result = bytes.withUnsafeBytes { memory -> Result<Void, LogFileError> in
            do throws(LogFileError) {
                return .success(try self.write([memory], at: offset))
            } catch {
                return .failure(error)
            }
        }
        try result.get()
    }
}
