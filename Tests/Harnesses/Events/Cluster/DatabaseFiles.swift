import DqliteFiles
import DqliteLog
import LogSimulation

/// The files of the simulated databases, which are on a different disk than the log.
struct DatabaseFiles {
    /// The name of the database that all clients share, in the log and as a file.
    static let database = "database"
    /// The names of all databases that a run can have.
    static let databases = [Self.database] + Tenant.names

    let disk: SimulatedDisk

    /// Creates the initial file of a model database.
    func begin(_ shape: DatabaseShape) {
        self.disk.files = [Self.database: [UInt8](repeating: 0, count: shape.pageCount * Page.size)]
    }

    /// Returns the contents of a file, or `nil` if it does not exist.
    func content(of name: String = Self.database) throws(FileError) -> [UInt8]? {
        guard try self.exists(name) else { return nil }
        return try Self.bytes(of: try self.disk.open(name))
    }

    func read(_ range: Range<Int>) throws(FileError) -> [UInt8] {
        try Self.bytes(of: try self.disk.open(Self.database), range: range)
    }

    func write(_ bytes: [UInt8], to name: String = Self.database, at offset: Int) throws(FileError) {
        try Self.write(bytes, to: try self.disk.open(name), at: offset)
    }

    /// Writes at an offset. Creates or extends the file if necessary.
    func put(_ bytes: [UInt8], into name: String, at offset: Int) throws(FileError) {
        let file = try self.exists(name) ? self.disk.open(name) : self.disk.create(name, size: 0)
        if file.size < offset + bytes.count { try self.disk.resize(name, to: offset + bytes.count) }
        try self.write(bytes, to: name, at: offset)
    }

    func sync(_ name: String = Self.database) throws(FileError) { try self.disk.open(name).sync() }

    private func exists(_ name: String) throws(FileError) -> Bool { try self.disk.names().contains(name) }

    private static func bytes(
        of file: any LogFile, range: Range<Int>? = nil
    ) throws(FileError) -> [UInt8] {
        let range = range ?? 0..<file.size
        var bytes = [UInt8](repeating: 0, count: range.count)
        let result = bytes.withUnsafeMutableBytes { memory -> Result<Void, FileError> in
            Result { () throws(FileError) in try file.read(into: memory, at: range.lowerBound) }
        }
        try result.get()
        return bytes
    }

    private static func write(_ bytes: [UInt8], to file: any LogFile, at offset: Int) throws(FileError) {
        let result = bytes.withUnsafeBytes { memory -> Result<Void, FileError> in
            Result { () throws(FileError) in try file.write([memory], at: offset) }
        }
        try result.get()
    }
}
