import DqliteEngine
import DqliteFiles
import DqliteFraming
import DqliteLog
import DqliteProtocol
import DqliteRaft
import DqliteWire
import NIOCore
import Synchronization

/// The data directory of a node. An instance locks the directory until ``unlock()`` is called or the instance is
/// deallocated.
///
/// It contains the files `lock` and `identity` and the directories `databases`, `checksums`, and `log`.
package final class DataDirectory: Sendable {
    let path: String
    /// The file `lock`, or `nil` if a directory that is only read does not contain it.
    private let lock: OpenFile?
    /// Whether the directory is locked for changes. The mutex also serializes changes to the identity.
    private let isLocked: Mutex<Bool>

    /// The directory of the database files.
    var databases: String { self.path + "/databases" }
    /// The directory in which the engine caches the checksums of the databases' pages.
    var checksums: String { self.path + "/checksums" }
    /// The directory of the log files.
    var log: String { self.path + "/log" }

    /// Locks the directory, and creates it if it is missing.
    init(path: String, sync: (String) throws -> Void = Files.syncDirectory) throws(DqliteNodeError) {
        do { try Files.ensureDirectory(path) } catch {
            // Creating the parents would hide a volume that is not mounted.
            let advice = error.isMissing ? "; create its parent directory, or mount its volume" : ""
            throw DqliteNodeError(.dataDirectory, "cannot create the directory \(path): \(error.reason)\(advice)")
        }
        // A new name is durable only after its directory is synced. If an administrator has created the data directory,
        // its parent may be closed to the node, or on a read-only file system that has no syncs.
        do {
            try sync(path + "/..")
        } catch {
            if Files.allows([.read, .write], path + "/..") { throw DqliteNodeError(.dataDirectory, "\(error)") }
        }
        let lock: OpenFile
        do {
            lock = try OpenFile(path + "/lock", .create)
            try lock.lock()
        } catch {
            if error.isLocked { throw DqliteNodeError(.locked, "the directory \(path) is in use by another node") }
            throw DqliteNodeError(.dataDirectory, "cannot use the directory \(path): \(error.reason)")
        }
        self.path = path
        self.lock = lock
        self.isLocked = Mutex(true)
    }

    /// Opens an existing directory only for reading, and changes nothing in it. No node can start in the directory
    /// while this instance exists.
    package init(reading path: String) throws(DqliteNodeError) {
        let lock: OpenFile?
        do {
            // A copy of the directory may lack this file.
            lock = try OpenFile.existing(path + "/lock")
            try lock?.lock(shared: true)
        } catch {
            throw error.isLocked
                ? DqliteNodeError(.locked, "a node is running in the directory \(path); stop it first")
                : DqliteNodeError(.dataDirectory, "cannot read the directory \(path): \(error.reason)")
        }
        self.path = path
        self.lock = lock
        self.isLocked = Mutex(false)
    }

    deinit { self.lock?.unlock() }

    /// Lets other nodes use the directory, even if a closing connection still refers to this instance.
    func unlock() {
        self.isLocked.withLock { isLocked in
            isLocked = false
            self.lock?.unlock()
        }
    }

    var identityPath: String { self.path + "/identity" }

    /// Returns the content of the file `identity`, or `nil` if it does not exist.
    func identityBytes() throws(DqliteNodeError) -> [UInt8]? {
        let bytes: [UInt8]?
        do { bytes = try OpenFile.existing(self.identityPath)?.bytes(0..<4096) } catch {
            let problem = "\(self.identityPath) cannot be read: \(error.reason)"
            throw error.isUnreadable ? .damage(.dataDirectory, problem) : DqliteNodeError(.dataDirectory, problem)
        }
        if let bytes, FileFormat.newer(in: bytes) != nil {
            throw .newer(.dataDirectory, "\(self.identityPath) was written by a newer version")
        }
        return bytes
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

    /// Returns the record that follows the identity, or an empty one if the directory has never been part of a move.
    func moveRecord() throws(DqliteNodeError) -> MoveRecord {
        guard let identity = try self.identity(), let bytes = try self.identityBytes() else { return MoveRecord() }
        do {
            let rest: ArraySlice<UInt8> = bytes.dropFirst(try identity.dqliteBytes().count)
            return rest.isEmpty ? MoveRecord() : try ByteBuffer(bytes: rest).dqliteMessage()
        } catch {
            throw DqliteNodeError.damage(.dataDirectory, "\(self.identityPath) is damaged: \(error)")
        }
    }

    /// Durably records the node to which the directory belongs. Writes only if something changes, so that a node with a
    /// full disk can start. A new directory gets a random ID.
    ///
    /// - Parameters:
    ///   - promise: The longest time for which the node promises a leader not to vote for another node.
    ///   - moves: The moves of the directory, or `nil` to keep them.
    /// - Returns: The new identity.
    @discardableResult
    func setIdentity(
        nodeID: UInt64, address: String, promise: Duration = .zero, moves: Moves? = nil
    ) throws(DqliteNodeError) -> NodeIdentity {
        try self.changeIdentity { identity, record in
            identity.nodeID = nodeID
            identity.address = address
            if let moves { record.moves = moves.bytes }
            identity.promise = UInt64(max(0, promise / .microseconds(1)))
        }
    }

    /// Durably records the cluster that the node has joined.
    func setCluster(_ cluster: ClusterID) throws(DqliteNodeError) {
        try self.changeIdentity { identity, _ in
            identity.clusterCreated = cluster.created
            identity.clusterNumber = cluster.number
        }
    }

    /// Durably records whether the node is joining a cluster.
    func setJoining(_ isJoining: Bool) throws(DqliteNodeError) {
        try self.changeIdentity { identity, _ in identity.joining = isJoining }
    }

    /// Durably gives the directory an ID that its copies lack, and drops the moves of the old one (rule 83).
    func renewID() throws(DqliteNodeError) {
        try self.changeIdentity {
            $0.directoryID = UInt64.random(in: 1..<UInt64.max)
            $1 = MoveRecord()
        }
    }

    /// Durably gives the directory the ID under which a configuration lists its member, with the address and the move
    /// that belong to that ID.
    func setID(_ id: DirectoryID, of server: Configuration.Server) throws(DqliteNodeError) {
        try self.changeIdentity { identity, record in
            identity.directoryID = id.rawValue
            identity.address = server.address
            record = MoveRecord()
            record.moves = Moves(endingWith: server.lastMove).bytes
        }
    }

    /// Durably records the address to which the member has moved without this directory. An empty one undoes that.
    func setMoved(to address: String) throws(DqliteNodeError) { try self.changeIdentity { $1.movedTo = address } }

    @discardableResult
    private func changeIdentity(
        _ change: (inout NodeIdentity, inout MoveRecord) -> Void
    ) throws(DqliteNodeError) -> NodeIdentity {
        try self.isLocked.withLock { (isLocked) throws(DqliteNodeError) -> NodeIdentity in
            guard isLocked else { throw DqliteNodeError(.stopped, "the node has stopped") }
            let current = try self.identity()
            if current == nil { try self.checkIsNew() }
            var identity = current ?? NodeIdentity(directoryID: UInt64.random(in: 1...UInt64.max))
            let old: MoveRecord = try self.moveRecord()
            var record: MoveRecord = old
            change(&identity, &record)
            if identity == current, record == old { return identity }
            let bytes: [UInt8]
            do throws(WireEncodingError) {
                bytes = try identity.sealedBytes(followedBy: record == MoveRecord() ? [] : [record])
            } catch {
                throw DqliteNodeError(.invalidConfiguration, "the address is invalid: \(error)")
            }
            try self.replace(self.identityPath, with: bytes)
            return identity
        }
    }

    /// Throws an error if a directory without an identity contains data.
    func checkIsNew() throws(DqliteNodeError) {
        if (try? Files.names(in: self.log))?.isEmpty == false {
            if self.isJustRecovered { return }
            throw .damage(.dataDirectory, "\(self.identityPath) is missing, although \(self.log) exists")
        }
        guard let name = self.firstDatabase else { return }
        // Only a node writes checksums.
        if Files.isReachable(self.checksums + "/" + name) {
            throw .damage(.dataDirectory, "\(self.identityPath) is missing, and so is \(self.log)")
        }
        throw DqliteNodeError(
            .dataDirectory,
            """
            \(self.databases)/\(name) was not created by this node, so other nodes would never get its data; keep the \
            file, and import it into a new data directory as docs/backups.md describes
            """)
    }

    /// Whether the log ends with the configuration of a recovered cluster whose voters are not bound to directories
    /// yet. Any of them may start with a copy of such a log.
    var isJustRecovered: Bool {
        guard let log = try? Log.content(ofDirectory: self.log), let stored = log.configurations.last,
            stored.index == log.lastIndex, let configuration = try? Configuration(decoding: stored.data)
        else { return false }
        return configuration.servers.allSatisfy { $0.role != .voter || $0.directory == .unbound }
    }

    /// The name of a file among the databases, or `nil` if there are none.
    var firstDatabase: String? {
        try? Files.names(in: self.databases).first { (try? Engine.checkFileName($0)) != nil }
    }

    /// Durably replaces a file, so that a crash leaves either the old content or the new one.
    ///
    /// The file belongs to the node's user even if root runs a command such as `dqlite recover`.
    func replace(_ file: String, with bytes: [UInt8]) throws(DqliteNodeError) {
        do { try Files.replace(file, with: bytes, ownedLike: self.lock) } catch {
            throw DqliteNodeError(.dataDirectory, error)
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
