import DqliteFiles
import NIOPosix
import Synchronization

/// A directory for a continuous backup, usually on a network file system that all nodes share.
public final class DqliteBackupDirectory: DqliteBackupStorage {
    /// A network file system can hang for hours, so it gets none of the threads that the node needs.
    private static let threads: NIOThreadPool = {
        let pool = NIOThreadPool(numberOfThreads: 2)
        pool.start()
        return pool
    }()
    /// The limit for calls that have not ended, although their tasks may have.
    private static let maximumCalls = 16

    private let path: String
    private let calls = Atomic(0)
    /// Whether the directory has existed. If it vanishes, its file system may be unmounted, so it is not created again.
    private let hasExisted = Atomic(false)

    /// Creates a storage. Its first object creates the directory, but not the parents of the directory.
    public init(_ path: String) { self.path = path }

    public func put(_ name: String, bytes: [UInt8]) async throws {
        try await self.perform { [path] in
            var folder = path
            if try !self.exists() { try Self.makeDirectory(folder) }
            self.hasExisted.store(true, ordering: .relaxed)
            for component in name.split(separator: "/").dropLast() {
                folder += "/" + component
                try Self.makeDirectory(folder)
            }
            // Listings show the name, so what a crash leaves behind is deleted together with the object.
            let partial = "\(path)/\(name).\(UInt32.random(in: 0 ... .max))-partial"
            try Files.replace(path + "/" + name, with: bytes, through: partial)
        }
    }

    public func get(_ name: String) async throws -> [UInt8]? { try await self.get(name, range: 0..<Int.max) }

    public func get(_ name: String, range: Range<Int>) async throws -> [UInt8]? {
        try await self.perform { [path] in
            let bytes = try Files.read(path + "/" + name, range: range, maximumSize: StoredObject.maximumSize)
            if bytes == nil, try !Files.exists(path) {
                throw DqliteNodeError(.backup, "the directory \(path) does not exist")
            }
            return bytes
        }
    }

    public func list(prefix: String) async throws -> [String] {
        try await self.perform { [path] in
            guard try self.exists() else {
                // Without its parent, the directory may be on a file system that is not mounted.
                _ = try Files.names(in: Files.parent(of: path))
                return []
            }
            return try Self.names(in: "", under: path, prefix: prefix)
        }
    }

    public func delete(_ name: String) async throws {
        try await self.perform {
            do { try Files.remove(self.path + "/" + name) } catch { throw DqliteNodeError(.backup, "\(error)") }
        }
    }

    /// Throws an error if the directory has vanished.
    private func exists() throws -> Bool {
        if try Files.exists(self.path) {
            self.hasExisted.store(true, ordering: .relaxed)
            return true
        }
        guard self.hasExisted.load(ordering: .relaxed) else { return false }
        throw DqliteNodeError(
            .backup, "the directory \(self.path) no longer exists; mount its file system, or create it to begin again")
    }

    /// - Parameter folder: Empty, or a relative path with a slash at its end.
    private static func names(in folder: String, under root: String, prefix: String) throws -> [String] {
        try Files.names(in: root + "/" + folder).flatMap { last -> [String] in
            let name = folder + last
            guard name.hasPrefix(prefix) || prefix.hasPrefix(name + "/") else { return [] }
            // Objects are two levels down, so the many files there need no further call.
            guard folder.count(where: { $0 == "/" }) < 2, (try? FileStatus(of: root + "/" + name))?.kind == .directory
            else { return name.hasPrefix(prefix) ? [name] : [] }
            return try Self.names(in: name + "/", under: root, prefix: prefix)
        }
    }

    private static func makeDirectory(_ path: String) throws {
        do {
            if try Files.ensureDirectory(path) { try Files.syncDirectory(Files.parent(of: path)) }
        } catch {
            throw DqliteNodeError(.backup, "\(error)")
        }
    }

    /// Runs a blocking closure. A canceled task does not wait for it.
    private func perform<Value: Sendable>(_ body: @escaping @Sendable () throws -> Value) async throws -> Value {
        try Task.checkCancellation()
        guard self.calls.add(1, ordering: .relaxed).newValue <= Self.maximumCalls else {
            self.calls.subtract(1, ordering: .relaxed)
            throw DqliteNodeError(.backup, "the file system of \(self.path) does not respond")
        }
        let (results, continuation) = AsyncStream.makeStream(of: Result<Value, any Error>.self)
        Self.threads.submit { _ in
            let result = Result(catching: body)
            self.calls.subtract(1, ordering: .relaxed)
            continuation.yield(result)
        }
        for await result in results { return try result.get() }
        throw CancellationError()
    }
}
