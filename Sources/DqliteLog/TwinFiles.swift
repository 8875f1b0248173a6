internal import DqliteFiles

/// A structure that is stored in ``TwinFiles``.
protocol TwinContent: Sealed, Sendable {
    /// The start of the names of the files.
    static var fileName: String { get }
    /// The size of each file in bytes.
    static var fileSize: Int { get }
    var version: UInt64 { get set }
}

extension TwinContent {
    static var fileNames: [String] { [Self.fileName + "-1", Self.fileName + "-2"] }
    /// The name of a file while it is being created.
    static var newName: String { Self.fileName + "-new" }
}

/// Two files with the same content. They are overwritten in place, which also works on a full disk.
///
/// A crash can tear only the file that is being written. The other file then contains the content that was saved last.
/// Each content is written to both files, one after the other, so that it survives later damage to one file.
struct TwinFiles<Content: TwinContent>: Sendable {
    /// The newest content, or `nil` if no file is valid.
    private(set) var content: Content?
    /// The valid files, by name.
    private(set) var files: [String: any LogFile] = [:]
    /// An even number to whose next multiple each write advances the version, or `nil` to advance it by one.
    var stride: UInt64?

    var version: UInt64 { self.content?.version ?? 0 }

    /// Reads the existing files.
    init(fileSystem: any LogFileSystem, existing: Set<String>) throws {
        var suspects: [String] = []
        for name in Content.fileNames where existing.contains(name) {
            let file = try fileSystem.open(name)
            let bytes = try file.bytes(0..<min(file.size, Content.fileSize))
            // A newer program writes both files, so this one is only damaged if the other one is valid.
            if FileFormat.newer(in: bytes) != nil { suspects.append(name) }
            guard file.size == Content.fileSize else { continue }
            guard let found = bytes.withUnsafeBytes({ Content(sealed: $0) }) else { continue }
            self.files[name] = file
            if found.version > self.version { self.content = found }
        }
        if let name = suspects.first, self.content == nil { throw LogError.newer(file: name) }
    }

    /// Creates missing files, replaces damaged ones, and saves the content.
    mutating func start(fileSystem: any LogFileSystem, _ content: Content) throws(FileError) {
        for name in Content.fileNames where self.files[name] == nil {
            // If the other file is valid, it contains the current version, so the next version belongs in this one.
            self.files[name] = try fileSystem.create(Content.newName, size: Content.fileSize)
            try self.write(content)
            try fileSystem.rename(Content.newName, to: name)
            try fileSystem.sync()
            self.files[name] = try fileSystem.open(name)
        }
        try self.save(content)
    }

    /// Saves the content, which is durable when this method returns.
    mutating func save(_ content: Content) throws(FileError) {
        try self.write(content)
        try self.write(content)
    }

    /// Writes the next version. Odd versions belong in the first file.
    private mutating func write(_ content: Content) throws(FileError) {
        var content = content
        let next = self.version + 1
        content.version = self.stride.map { (self.version / $0 + 1) * $0 + next % 2 } ?? next
        guard let file = self.files[Content.fileNames[Int(self.version % 2)]] else {
            preconditionFailure("the files are not open")
        }
        try file.write(content.sealedBytes(), at: 0)
        try file.sync()
        self.content = content
    }

    /// Checks that both files are still in their places, and contain what was saved last.
    func verify() throws(LogError) {
        for (name, file) in self.files.sorted(by: { $0.key < $1.key }) {
            var found: Content?
            do throws(FileError) {
                try file.checkPlace()
                found = try file.bytes(0..<Content.fileSize).withUnsafeBytes { Content(sealed: $0) }
            } catch {
                throw LogError(reading: error)
            }
            // Each file has a version of its own.
            found?.version = self.version
            guard found?.sealedBytes() == self.content?.sealedBytes() else {
                throw .damaged(file: name, offset: 0, reason: "the file does not contain what was saved")
            }
        }
    }
}
