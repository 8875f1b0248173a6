internal import DqliteFiles
internal import DqliteProtocol
internal import DqliteRaft

/// The two files that contain the term and vote.
struct TermFiles: Sendable {
    static let names = TermAndVote.fileNames
    /// The distance between the versions of a log that maintains its manifest. Release 0.2.0 knows no manifest. It
    /// adds one to the version for each write, and writes both files before it removes a segment.
    private static let stride: UInt64 = 1 << 24

    private(set) var files: TwinFiles<TermAndVote>
    private(set) var state = HardState()

    /// Reads the existing files.
    init(fileSystem: any LogFileSystem, existing: Set<String>) throws {
        self.files = try TwinFiles(fileSystem: fileSystem, existing: existing)
        if let found = self.files.content { self.state = HardState(term: found.term, votedFor: found.votedFor) }
    }

    /// Whether at least one file is valid.
    var hasValidFile: Bool { self.files.content != nil }

    /// Whether the program that used the log last has maintained its manifest.
    var promisesManifest: Bool { self.files.version >= Self.stride && self.files.version % Self.stride <= 1 }

    /// Creates missing files, replaces damaged ones, and saves the state again, because it may not be durable yet.
    mutating func start(fileSystem: any LogFileSystem, hasManifest: Bool) throws(FileError) {
        self.files.stride = hasManifest ? Self.stride : nil
        try self.files.start(fileSystem: fileSystem, TermAndVote(self.state))
    }

    /// Saves the state, which is durable when this method returns.
    mutating func save(_ state: HardState) throws(FileError) {
        try self.files.save(TermAndVote(state))
        self.state = state
    }
}

extension TermAndVote: TwinContent {
    static var fileName: String { "term" }
    static var fileSize: Int { 48 }

    fileprivate init(_ state: HardState) { self.init(term: state.term.rawValue, votedFor: state.vote?.rawValue ?? 0) }
}

extension HardState {
    init(term: UInt64, votedFor: UInt64) { self.init(term: Term(term), vote: votedFor == 0 ? nil : NodeID(votedFor)) }
}

extension LogFile {
    /// Reads a part of the file.
    func bytes(_ range: Range<Int>) throws(FileError) -> [UInt8] {
        var failure: FileError?
        let bytes = [UInt8](unsafeUninitializedCapacity: range.count) { memory, count in
            do throws(FileError) {
                try self.read(into: UnsafeMutableRawBufferPointer(memory), at: range.lowerBound)
                count = range.count
            } catch {
                failure = error
            }
        }
        if let failure { throw failure }
        return bytes
    }

    func write(_ bytes: [UInt8], at offset: Int) throws(FileError) {
        let result = bytes.withUnsafeBytes { memory -> Result<Void, FileError> in
            do throws(FileError) {
                return .success(try self.write([memory], at: offset))
            } catch {
                return .failure(error)
            }
        }
        try result.get()
    }
}
