import DqliteEngine
import DqliteLog
import DqliteProtocol
import DqliteRaft
import DqliteWire
import Synchronization

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// The data directory of a node. An instance locks the directory until ``unlock()`` is called or the instance is
/// deallocated.
///
/// It contains the files `lock` and `identity` and the directories `databases`, `checksums`, and `log`.
package final class DataDirectory: Sendable {
    let path: String
    /// The descriptor of the file `lock`, or -1 if a directory that is only read does not contain it.
    private let lock: CInt
    /// Whether the directory is locked for changes. The mutex also serializes changes to the identity.
    private let isLocked: Mutex<Bool>

    /// The directory of the database files.
    var databases: String { self.path + "/databases" }
    /// The directory in which the engine caches the checksums of the databases' pages.
    var checksums: String { self.path + "/checksums" }
    /// The directory of the log files.
    var log: String { self.path + "/log" }

    /// Returns the data directory that contains a path, or `nil` if none does. The path need not exist.
    static func enclosing(_ path: String) -> String? {
        var folder = path.lastIndex(of: "/").map { String(path[...$0]) } ?? "./"
        if let resolved = realpath(folder, nil) {
            folder = String(cString: resolved)
            free(resolved)
        } else {
            return folder == "./" ? nil : self.enclosing(String(folder.dropLast()))
        }
        while let slash = folder.lastIndex(of: "/") {
            if ["lock", "identity", "databases"].allSatisfy({ access("\(folder)/\($0)", F_OK) == 0 }) { return folder }
            folder = String(folder[..<slash])
        }
        return nil
    }

    /// Locks the directory, and creates it if it is missing.
    init(path: String, sync: (String) throws -> Void = SnapshotFiles.syncDirectory) throws(DqliteNodeError) {
        guard mkdir(path, 0o700) == 0 || errno == EEXIST else {
            // Creating the parents would hide a volume that is not mounted.
            let advice = errno == ENOENT ? "; create its parent directory, or mount its volume" : ""
            let reason = lastSystemError()
            throw DqliteNodeError(.dataDirectory, "cannot create the directory \(path): \(reason)\(advice)")
        }
        // A new name is durable only after its directory is synced. If an administrator has created the data directory,
        // its parent may be closed to the node, or on a read-only file system that has no syncs.
        do {
            try sync(path + "/..")
        } catch {
            if access(path + "/..", R_OK | W_OK) == 0 { throw DqliteNodeError(.dataDirectory, "\(error)") }
        }
        let descriptor = open(path + "/lock", O_RDWR | O_CREAT | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else {
            throw DqliteNodeError(.dataDirectory, "cannot use the directory \(path): \(lastSystemError())")
        }
        // A lock from `flock` belongs to the open file. It therefore also excludes other nodes in this process, and the
        // system releases it when the process ends.
        guard flock(descriptor, LOCK_EX | LOCK_NB) == 0 else {
            let error = errno
            let reason = lastSystemError()
            close(descriptor)
            throw error == EWOULDBLOCK
                ? DqliteNodeError(.locked, "the directory \(path) is in use by another node")
                : DqliteNodeError(.dataDirectory, "cannot lock the directory \(path): \(reason)")
        }
        self.path = path
        self.lock = descriptor
        self.isLocked = Mutex(true)
    }

    /// Opens an existing directory only for reading, and changes nothing in it. No node can start in the directory
    /// while this instance exists.
    package init(reading path: String) throws(DqliteNodeError) {
        let descriptor = open(path + "/lock", O_RDONLY | O_CLOEXEC)
        // A copy of the directory may lack this file.
        guard descriptor >= 0 || errno == ENOENT else {
            throw DqliteNodeError(.dataDirectory, "cannot read the directory \(path): \(lastSystemError())")
        }
        guard descriptor < 0 || flock(descriptor, LOCK_SH | LOCK_NB) == 0 else {
            close(descriptor)
            throw DqliteNodeError(.locked, "a node is running in the directory \(path); stop it first")
        }
        self.path = path
        self.lock = descriptor
        self.isLocked = Mutex(false)
    }

    deinit {
        guard self.lock >= 0 else { return }
        // A child process that is just starting shares the descriptor, so closing it would not release the lock.
        _ = flock(self.lock, LOCK_UN)
        close(self.lock)
    }

    /// Lets other nodes use the directory, even if a closing connection still refers to this instance.
    func unlock() {
        self.isLocked.withLock { isLocked in
            isLocked = false
            _ = flock(self.lock, LOCK_UN)
        }
    }

    var identityPath: String { self.path + "/identity" }

    /// Returns the content of the file `identity`, or `nil` if it does not exist.
    func identityBytes() throws(DqliteNodeError) -> [UInt8]? {
        let descriptor = open(self.identityPath, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else {
            if errno == ENOENT { return nil }
            throw self.cannotReadIdentity()
        }
        defer { close(descriptor) }
        var bytes = [UInt8](repeating: 0, count: 4096)
        let count = read(descriptor, &bytes, bytes.count)
        guard count >= 0 else { throw self.cannotReadIdentity() }
        bytes.removeSubrange(count...)
        if FileFormat.newer(in: bytes) != nil {
            throw .newer(.dataDirectory, "\(self.identityPath) was written by a newer version")
        }
        return bytes
    }

    /// Returns the error for the current `errno`.
    private func cannotReadIdentity() -> DqliteNodeError {
        let isDamage = [EACCES, EIO, EISDIR].contains(errno)
        let problem = "\(self.identityPath) cannot be read: \(lastSystemError())"
        return isDamage ? .damage(.dataDirectory, problem) : DqliteNodeError(.dataDirectory, problem)
    }

    /// Returns the identity of the node to which the directory belongs, or `nil` if the directory is new.
    func identity() throws(DqliteNodeError) -> NodeIdentity? {
        guard let bytes = try self.identityBytes() else { return nil }
        if let identity = Format1.identity(bytes) { return identity }
        do throws(WireError) {
            return try NodeIdentity(sealed: bytes)
        } catch {
            throw DqliteNodeError.damage(.dataDirectory, "\(self.identityPath) is damaged: \(error)")
        }
    }

    /// Durably records the node to which the directory belongs. Writes only if something changes, so that a node with a
    /// full disk can start. A new directory gets a random ID.
    ///
    /// - Parameter promise: The longest time for which the node promises a leader not to vote for another node.
    /// - Returns: The new identity.
    @discardableResult
    func setIdentity(
        nodeID: UInt64, address: String, promise: Duration = .zero
    ) throws(DqliteNodeError) -> NodeIdentity {
        try self.changeIdentity { identity in
            identity.nodeID = nodeID
            identity.address = address
            identity.promise = UInt64(max(0, promise / .microseconds(1)))
        }
    }

    /// Durably records the cluster that the node has joined.
    func setCluster(_ cluster: ClusterID) throws(DqliteNodeError) {
        try self.changeIdentity { ($0.clusterCreated, $0.clusterNumber) = (cluster.created, cluster.number) }
    }

    /// Durably records whether the node is joining a cluster.
    func setJoining(_ isJoining: Bool) throws(DqliteNodeError) { try self.changeIdentity { $0.joining = isJoining } }

    @discardableResult
    private func changeIdentity(_ change: (inout NodeIdentity) -> Void) throws(DqliteNodeError) -> NodeIdentity {
        try self.isLocked.withLock { (isLocked) throws(DqliteNodeError) -> NodeIdentity in
            guard isLocked else { throw DqliteNodeError(.stopped, "the node has stopped") }
            let current = try self.identity()
            if current == nil { try self.checkIsNew() }
            var identity = current ?? NodeIdentity(directoryID: UInt64.random(in: 1...UInt64.max))
            change(&identity)
            if identity == current { return identity }
            let bytes: [UInt8]
            do throws(WireEncodingError) {
                bytes = try identity.sealedBytes()
            } catch {
                throw DqliteNodeError(.invalidConfiguration, "the address is invalid: \(error)")
            }
            try self.replace(self.identityPath, with: bytes)
            return identity
        }
    }

    /// Throws an error if a directory without an identity contains data.
    func checkIsNew() throws(DqliteNodeError) {
        if (try? SnapshotFiles.textNames(in: self.log))?.isEmpty == false {
            if self.isJustRecovered { return }
            throw .damage(.dataDirectory, "\(self.identityPath) is missing, although \(self.log) exists")
        }
        guard let name = self.firstDatabase else { return }
        // Only a node writes checksums.
        if access(self.checksums + "/" + name, F_OK) == 0 {
            throw .damage(.dataDirectory, "\(self.identityPath) is missing, and so is \(self.log)")
        }
        throw DqliteNodeError(
            .dataDirectory,
            """
            \(self.databases)/\(name) was not created by this node, so other nodes would never get its data; keep the \
            file, and import it into a new data directory as docs/backups.md describes
            """)
    }

    /// The name of a file among the databases, or `nil` if there are none.
    var firstDatabase: String? {
        try? SnapshotFiles.textNames(in: self.databases).first { (try? Engine.checkFileName($0)) != nil }
    }

    /// Writes and syncs a temporary file before renaming it, so that a crash leaves either the old file or the new one.
    func replace(_ file: String, with bytes: [UInt8]) throws(DqliteNodeError) {
        let temporary = file + ".new"
        let descriptor = open(temporary, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else {
            throw DqliteNodeError(.dataDirectory, "cannot write \(temporary): \(lastSystemError())")
        }
        let isWritten = write(descriptor, bytes, bytes.count) == bytes.count && fsync(descriptor) == 0
        let reason = lastSystemError()
        close(descriptor)
        guard isWritten else { throw DqliteNodeError(.dataDirectory, "cannot write \(temporary): \(reason)") }
        let parent = String(decoding: file.utf8[...(file.utf8.lastIndex(of: UInt8(ascii: "/"))!)], as: UTF8.self)
        let directory = open(parent, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        defer { if directory >= 0 { close(directory) } }
        guard rename(temporary, file) == 0, directory >= 0, fsync(directory) == 0 else {
            throw DqliteNodeError(.dataDirectory, "cannot write \(file): \(lastSystemError())")
        }
    }
}

extension NodeIdentity {
    /// Returns the cluster of the node, or `nil` if the node does not belong to one.
    ///
    /// This is the cluster in the newest configuration or the one that the node has joined, whichever was recovered
    /// from the other. While a node catches up with a recovered cluster, its log still ends with a configuration of the
    /// earlier one. After "dqlite recover", only the log names the new cluster.
    ///
    /// - Parameter configuration: The newest configuration in the node's log.
    func cluster(with configuration: Configuration) -> ClusterID? {
        guard self.clusterNumber != 0 else { return configuration.cluster }
        let joined = ClusterID(created: self.clusterCreated, number: self.clusterNumber)
        guard let configured = configuration.cluster, configured.isRecovered(from: joined) else { return joined }
        return configured
    }
}

/// Returns the description of the current `errno`.
func lastSystemError() -> String { String(cString: strerror(errno)) }
