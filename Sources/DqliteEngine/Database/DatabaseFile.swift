internal import CReplicaPager
internal import DqliteFiles
internal import DqliteProtocol
internal import DqliteRaft

/// The size and the header of a database file.
package struct DatabaseFile: Sendable {
    private let path: String
    /// The size in bytes, or `nil` if the file does not exist.
    private(set) var size: Int?
    private(set) var header = [UInt8](repeating: 0, count: Int(RP_HEADER_SIZE))

    /// Examines a file without changing it.
    package init(path: String) throws(EngineError) {
        self.path = path
        do {
            guard let file = try OpenFile.existing(path, .noWait) else { return }
            let start = try file.bytes(self.header.indices)
            self.header.replaceSubrange(start.indices, with: start)
            self.size = try FileStatus(of: file).size
        } catch {
            if error.isUnreadable { throw self.damage("cannot be read: \(error.reason)") }
            throw EngineError(code: FailureCode.cannotOpen, message: "cannot read \(path): \(error.reason)")
        }
    }

    /// The content of the file of an empty database.
    package static var blankPage: [UInt8] {
        var page = [UInt8](repeating: 0, count: Int(RP_PAGE_SIZE))
        rp_blank_page(&page)
        return page
    }

    /// The bytes of the whole file, and of its free pages.
    typealias Sizes = (total: UInt64, free: UInt64)

    var sizes: Sizes { (UInt64(self.size ?? 0), Self.freeSize(in: self.header)) }

    /// See "The Database Header" in SQLite's description of its file format.
    static func freeSize(in header: [UInt8]) -> UInt64 {
        header[36..<40].reduce(UInt64(0)) { $0 << 8 | UInt64($1) } * UInt64(RP_PAGE_SIZE)
    }

    package var exists: Bool { self.size != nil }

    /// Whether the file has at least one page, and is not that of an empty or deleted database.
    package var hasContent: Bool {
        let size = self.size ?? 0
        return size > RP_PAGE_SIZE || (size == RP_PAGE_SIZE && !rp_header_is_blank(self.header))
    }

    /// Throws SQLITE_CORRUPT if the file is missing or shorter than its last checkpoint has left it (rule 42).
    ///
    /// - Parameter progress: The last checkpoint of the file, or `nil` if the log has no record of one.
    func check(_ progress: CheckpointProgress?) throws(EngineError) {
        if self.exists, Files.obstacle(to: .write, self.path)?.isDenied == true { throw self.damage("is not writable") }
        guard let progress else {
            if self.hasContent { throw self.damage("was not written by this node, whose log does not know it") }
            return
        }
        // During a checkpoint, the header and the size of the file can belong to different transactions.
        let isComplete = progress.done > .zero && progress.intent == progress.done
        guard progress.needsFile || (isComplete && self.exists) else { return }
        guard let size = self.size else { throw self.damage("is missing, although its database was not deleted") }
        let needed = max(1, isComplete ? Int(rp_header_pages(self.header)) : 0) * Int(RP_PAGE_SIZE)
        if size < needed { throw self.damage("has \(size) bytes, but its database has at least \(needed)") }
    }

    private func damage(_ text: String) -> EngineError {
        EngineError(code: FailureCode.corrupt, message: "the file \(self.path) \(text)")
    }
}
