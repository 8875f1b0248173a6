internal import DqliteProtocol

/// The costs of a session that are not in the accounts yet.
struct Meter {
    /// One run of a statement. It is charged when the next one begins or the response leaves, because a commit can
    /// still make it fail.
    struct Call {
        /// The label, or `nil` until SQLite has compiled the statement.
        var label: AccountLabel?
        var nanoseconds: Int64 = 0
        var scannedRows: UInt64 = 0
        var writtenPages: UInt64 = 0
        var hasEnded = false
    }

    /// The maximum number of different statements that share the pages of a transaction.
    private static let maximumWriters = 32

    var call: Call?
    /// The time of the last reading, in nanoseconds.
    var time: Int64 = 0
    /// The statements that have changed rows in the open transaction.
    private var writers: [(label: AccountLabel, rows: UInt64)] = []
    private var changedRows: UInt64 = 0

    mutating func noteChange(of rows: UInt64, by label: AccountLabel) {
        guard rows > 0 else { return }
        self.changedRows += rows
        if let index = self.writers.firstIndex(where: { $0.label.key == label.key }) {
            self.writers[index].rows += rows
        } else if self.writers.count < Self.maximumWriters {
            self.writers.append((label, rows))
        }
    }

    /// Ends the transaction. SQLite writes most pages only at the commit, and does not say which statement has changed
    /// them, so the statements share them in proportion to their changed rows.
    ///
    /// - Returns: The pages that no statement has got.
    mutating func endTransaction(pages: UInt64, share: (AccountLabel, UInt64) -> Void) -> UInt64 {
        var (pages, rows) = (pages, self.changedRows)
        for writer in self.writers {
            let part = rows.dividingFullWidth(pages.multipliedFullWidth(by: writer.rows)).quotient
            if part > 0 { share(writer.label, part) }
            (pages, rows) = (pages - part, rows - writer.rows)
        }
        self.writers.removeAll(keepingCapacity: true)
        self.changedRows = 0
        return pages
    }
}
