internal import CReplicaPager
internal import DqliteFiles
package import DqliteProtocol
internal import DqliteRaft
internal import Synchronization

extension Engine {
    /// Returns the sizes of the databases that ``databaseNames()`` lists. It opens no database, but may wait for the
    /// disk.
    ///
    /// - Parameter countsFreePages: Whether to find the free pages too. That takes time for each page that no
    ///   checkpoint has copied yet.
    package func databaseReports(countsFreePages: Bool) throws(EngineError) -> [DatabaseReport] {
        try self.databaseNames().map { name in
            let (open, closed) = self.state.withLock {
                ($0.databases[DatabaseKey(name)], $0.closedSizes[DatabaseKey(name)])
            }
            let file = open == nil ? closed : nil
            var report = DatabaseReport(
                name: name, fileSize: file?.total ?? UInt64(Files.size(of: "\(self.directory)/\(name)") ?? 0))
            report.definitions = self.definitionRecord(of: name).list
            let pager = open?.isRestoring == false ? open?.database.pager : nil
            // The file of a closed database has all changes.
            report.size = pager.map { UInt64($0.statistics.pages) * UInt64(RP_PAGE_SIZE) } ?? report.fileSize
            if countsFreePages {
                report.freeSize = min(report.size, pager?.firstPage.map(DatabaseFile.freeSize) ?? closed?.free ?? 0)
            }
            return report
        }
    }
}

extension Pager {
    /// The first page of the committed view, or `nil` if the database is closed or damaged.
    fileprivate var firstPage: [UInt8]? {
        self.ifOpen { handle -> [UInt8]? in
            var copy: OpaquePointer?
            guard rp_copy_begin(handle, &copy) == 0 else { return nil }
            defer { rp_copy_end(copy) }
            var page = [UInt8](repeating: 0, count: Int(RP_PAGE_SIZE))
            return rp_copy_read(copy, 1, 1, &page) == 0 ? page : nil
        } ?? nil
    }
}
