import DqliteFiles

/// The folder with the scheduled backups of one cluster, which its nodes may share. The methods block on disk I/O.
///
/// A node saves the databases in its own folder `incomplete-ID`, adds a list of them, and renames the folder to a
/// ``BackupName``. A folder with such a name and a list is therefore a complete backup. The lock only avoids duplicate
/// work, because some network file systems do not share their locks.
package struct BackupFolder: Sendable {
    static let list = "databases.txt"
    /// The subfolder of a salvage for files with damage that cannot be located.
    static let unverified = "unverified"
    /// The subfolder of a salvage for the databases that a repair was replacing.
    static let damaged = "damaged"
    /// The name of the list while the files in it are being deleted.
    private static let deletionList = "deleting.txt"

    let path: String
    /// The folder in which this node saves the databases.
    let incomplete: String
    private let directory: String

    init(directory: String, cluster: String, node: UInt64) {
        self.directory = directory
        self.path = "\(directory)/cluster-\(cluster)"
        self.incomplete = "\(self.path)/incomplete-\(node)"
    }

    /// Returns the name of the file for a database.
    ///
    /// An unusual name gets a digest instead of its special characters. The file name is then short enough, is safe in
    /// a shell, and is unique even on a file system that ignores case or Unicode form.
    static func fileName(of database: String) -> String {
        let plain = database.utf8.prefix(100).enumerated().map { position, byte -> UInt8 in
            switch Unicode.Scalar(byte) {
            case "a"..."z", "0"..."9": byte
            case "A"..."Z": byte + 32
            case "-", ".": position == 0 ? UInt8(ascii: "_") : byte
            default: UInt8(ascii: "_")
            }
        }
        if plain.elementsEqual(database.utf8) { return database + ".db" }
        let digest = SHA256.hash(Array(database.utf8)).prefix(8).map(\.hexadecimal).joined()
        return "\(String(decoding: plain, as: UTF8.self))+\(digest).db"
    }

    /// Returns the complete backups, with the oldest one first.
    func backups() throws -> [BackupName] {
        guard try Files.exists(self.path) else { return [] }
        return try self.folders().compactMap { BackupName($0) }.sorted()
            .filter { try Files.exists("\(self.path)/\($0)/\(Self.list)") }
    }

    /// Returns the names of the subfolders, without symbolic links.
    private func folders() throws -> [String] {
        try Files.names(in: self.path).filter {
            (try? FileStatus(of: self.path + "/" + $0, followsLink: false))?.kind == .directory
        }
    }

    // MARK: Adding a backup

    /// Creates the folder if necessary, and locks it.
    ///
    /// - Returns: The file to unlock, or `nil` if another node has the lock.
    func lock() throws -> OpenFile? {
        for path in [self.directory, self.path] { try Files.ensureDirectory(path) }
        let file = try OpenFile(self.path + "/lock", [.create, .noLink])
        return file.lockIfPossible() ? file : nil
    }

    /// Creates ``incomplete``. The copies from a failed attempt stay in it until newer ones replace them.
    func begin() throws { try Files.ensureDirectory(self.incomplete) }

    /// Turns ``incomplete`` into a backup of these databases, whose files must be durable.
    func finish(as name: BackupName, databases: [String]) throws {
        let files = databases.map(Self.fileName)
        for other in Set(try Files.names(in: self.incomplete)).subtracting(files) {
            try Files.removeTree(self.incomplete + "/" + other)
        }
        for file in files where try !Files.exists(self.incomplete + "/" + file) {
            throw DqliteNodeError(.backup, "another program has removed \(self.incomplete)/\(file)")
        }
        try Self.writeList(of: databases, in: self.incomplete)
        try Files.rename(self.incomplete, to: "\(self.path)/\(name)")
        for path in [self.path, self.directory] { try Files.syncDirectory(path) }
    }

    /// Adds the list of the databases to the folder with their files.
    static func writeList(
        of databases: [String], in folder: String, as name: String = Self.list,
        file: (String) -> String = Self.fileName
    ) throws {
        let lines = databases.map { "\(file($0))\t\(Self.escaped($0))\n" }
        try Files.replace(folder + "/" + name, with: Array(lines.joined().utf8))
    }

    /// Returns the databases of a complete backup, with the paths of their files.
    package static func databases(in folder: String) throws -> [(name: String, path: String)] {
        for part in [Self.unverified, Self.damaged].map({ folder + "/" + $0 }) {
            guard (try? Files.names(in: part))?.isEmpty == false else { continue }
            throw DqliteNodeError(
                .backup,
                "the import would omit the databases that \"dqlite salvage\" has set aside in \(part); move that "
                    + "folder elsewhere, check its files, and import those that you need separately")
        }
        let list = folder + "/" + Self.list
        guard let bytes = try Files.read(list, maximumSize: 1 << 30) else {
            throw DqliteNodeError(.backup, "\(list) does not exist, so the folder is not a complete backup")
        }
        let lines = bytes.split(omittingEmptySubsequences: false) { $0 == UInt8(ascii: "\n") }
        return try lines.enumerated().compactMap { number, line in
            // An editor may have saved the list, after some databases were removed from it.
            let text = line.dropFirst(line.starts(with: "\u{FEFF}".utf8) ? 3 : 0).filter { $0 != UInt8(ascii: "\r") }
            let fields = text.split(separator: UInt8(ascii: "\t"))
            if fields.isEmpty { return nil }
            guard fields.count == 2, !fields[0].contains(UInt8(ascii: "/")), let name = Self.unescaped(fields[1]) else {
                throw DqliteNodeError(.backup, "\(list):\(number + 1): the line does not have the form FILE<tab>NAME")
            }
            let path = folder + "/" + String(decoding: fields[0], as: UTF8.self)
            guard try Files.exists(path) else {
                throw DqliteNodeError(.backup, "\(list):\(number + 1): \(path) does not exist")
            }
            return (name, path)
        }
    }

    private static func unescaped(_ text: ArraySlice<UInt8>) -> String? {
        let pieces = text.split(separator: UInt8(ascii: "%"), omittingEmptySubsequences: false)
        var bytes = Array(pieces[0])
        for piece in pieces.dropFirst() {
            guard piece.count >= 2, let byte = UInt8(String(decoding: piece.prefix(2), as: UTF8.self), radix: 16) else {
                return nil
            }
            bytes += [byte] + piece.dropFirst(2)
        }
        return String(validating: bytes, as: UTF8.self)
    }

    /// Percent-encodes control characters and the percent sign.
    private static func escaped(_ name: String) -> String {
        name.unicodeScalars.map { scalar in
            scalar == "%" || scalar.properties.generalCategory == .control
                ? String(scalar).percentEncoded : String(scalar)
        }.joined()
    }

    // MARK: Deleting backups

    /// Deletes all but the newest `count` backups, and the remains of failed attempts. Call this only after a new
    /// backup is complete. Continues after an error, and then throws the first one.
    func prune(keeping count: Int) throws {
        let old = Set(try self.backups().dropLast(count).map(\.description))
        let results = try self.folders().map { name in
            Result {
                let folder = self.path + "/" + name
                if old.contains(name) {
                    // From now on, the folder does not count as a backup, even if the node crashes.
                    try Files.rename(folder + "/" + Self.list, to: folder + "/" + Self.deletionList)
                    try Files.syncDirectory(folder)
                }
                if BackupName(name) != nil { return try Self.finishDeleting(folder) }
                guard let match = name.wholeMatch(of: /(incomplete|abandoned)-([0-9]+)/) else { return }
                // If the other node is still at work, it must not be able to finish with some of its files missing.
                let abandoned = "\(self.path)/abandoned-\(match.2)"
                if folder != abandoned {
                    try Files.removeTree(abandoned)
                    try Files.rename(folder, to: abandoned)
                }
                try Files.removeTree(abandoned)
            }
        }
        for result in results { try result.get() }
    }

    /// Deletes the files in the deletion list of a folder, if it has one. Other files keep the folder alive.
    private static func finishDeleting(_ folder: String) throws {
        guard let list = try Files.read(folder + "/" + Self.deletionList, maximumSize: 1 << 30) else { return }
        let listed = list.split(separator: UInt8(ascii: "\n")).map { line in
            String(decoding: line.prefix { $0 != UInt8(ascii: "\t") }, as: UTF8.self)
        }
        for file in Set(try Files.names(in: folder)).intersection(listed) + [Self.deletionList] {
            try Files.remove(folder + "/" + file)
        }
        Files.removeIfEmpty(folder)
    }
}

extension UInt8 {
    var hexadecimal: String { (self < 16 ? "0" : "") + String(self, radix: 16) }
}

extension String {
    /// The text with all of its bytes percent-encoded.
    package var percentEncoded: String { self.utf8.map { "%" + $0.hexadecimal }.joined() }
}
