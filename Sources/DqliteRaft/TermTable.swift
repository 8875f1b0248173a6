/// The terms of the newest committed entries, including entries that the log no longer has (rule 40).
///
/// The table has no gaps: all entries from the index of a row to that of the next one have the row's term. It says
/// nothing about the entries before its first row.
package struct TermTable: Hashable, Sendable {
    private struct Row: Hashable, Sendable {
        var index: LogIndex
        var term: Term
    }

    private static let maximumCount = 32

    private var rows: [Row] = []

    package init() {}

    /// Decodes pairs of little-endian words. The table is empty unless its indexes and its terms increase.
    package init(bytes: [UInt8]) {
        let rows = (0..<bytes.count / 16).suffix(Self.maximumCount).map { position in
            Row(index: LogIndex(bytes.word(2 * position)), term: Term(bytes.word(2 * position + 1)))
        }
        if zip(rows, rows.dropFirst()).allSatisfy({ $0.index < $1.index && $0.term < $1.term }) { self.rows = rows }
    }

    package var bytes: [UInt8] {
        self.rows.reduce(into: []) { bytes, row in
            bytes.append(word: row.index.rawValue)
            bytes.append(word: row.term.rawValue)
        }
    }

    /// Returns the term of a committed entry, or `nil` if the entry is older than the table.
    package func term(at index: LogIndex) -> Term? { self.rows.last { $0.index <= index }?.term }

    /// Keeps only the rows that lead to the start of a log without a gap. Release 0.9.0 maintains no table, so it may
    /// have removed whole terms from the log.
    mutating func connect(to log: RaftLog) {
        let base: LogIndex = log.reader.firstIndex.previous
        self.rows.removeAll { $0.index > base }
        guard base > .zero, let term = log.term(at: base), self.rows.last?.term != term else { return }
        self.rows = [Row(index: base, term: term)]
    }

    /// Adds the terms of a log's entries up to a committed one.
    mutating func extend(through commit: LogIndex, of log: RaftLog) {
        if self.rows.last?.term == log.lastTerm { return }
        let base: LogIndex = log.reader.firstIndex.previous
        guard base <= commit, let newest = log.term(at: commit) else { return }
        if self.rows.last?.index ?? .zero <= base { self.connect(to: log) }
        while self.rows.last?.term ?? .zero < newest {
            // Terms never decrease in a log, so a binary search finds the first entry of the next one.
            let current: Term = self.rows.last?.term ?? .zero
            var older: LogIndex = max(base, self.rows.last?.index ?? .zero)
            var first = Row(index: commit, term: newest)
            while older.next < first.index {
                let middle: LogIndex = older.advanced(by: older.distance(to: first.index) / 2)
                guard let term = log.term(at: middle) else { return }
                if term > current { first = Row(index: middle, term: term) } else { older = middle }
            }
            self.rows = self.rows.suffix(Self.maximumCount - 1) + [first]
        }
    }
}
