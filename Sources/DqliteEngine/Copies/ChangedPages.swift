internal import DqliteRaft
internal import Synchronization

/// The index of the last change of each page of a database. It needs 8 bytes for each page, and outlives the open file.
///
/// An entry is recorded before it is applied, so the records have every change that a snapshot can see.
final class ChangedPages: Sendable {
    private struct State {
        /// The indexes, starting with that of page 1.
        var indexes: [UInt64] = []
        /// The records have all changes after this index.
        var start = LogIndex.zero
        /// No entry after this index has changed the database.
        var newest = LogIndex.zero

        init(after index: LogIndex) {
            self.start = index
            self.newest = index
        }
    }

    /// The highest page that gets a record, at 1 TiB.
    private static let lastPage = 1 << 28
    /// The number of records that a search reads while entries have to wait.
    private static let step = 1 << 15

    private let state = Mutex(State(after: .zero))

    var newest: LogIndex { self.state.withLock { $0.newest } }

    /// Notes that a file with all changes up to `index` is opened. A copy from another node can have unknown ones.
    func opened(at index: LogIndex) {
        self.state.withLock { if index > $0.newest { $0 = State(after: index) } }
    }

    /// Records an entry with `count` pages.
    func record(_ index: LogIndex, count: Int, number: (Int) -> UInt32) {
        self.state.withLock { state in
            state.newest = max(state.newest, index)
            for position in 0..<count {
                let page = Int(number(position))
                guard (1...Self.lastPage).contains(page) else {
                    state = State(after: state.newest)
                    return
                }
                if page > state.indexes.count {
                    state.indexes.append(contentsOf: repeatElement(0, count: page - state.indexes.count))
                }
                // A repair applies entries again.
                state.indexes[page - 1] = max(state.indexes[page - 1], index.rawValue)
            }
        }
    }

    /// Returns the pages up to `last` that entries after `index` have changed, or `nil` if they are not known.
    func pages(after index: LogIndex, upTo last: UInt32) -> [UInt32]? {
        var pages: [UInt32] = []
        for first in stride(from: 0, through: Int(last), by: Self.step) {
            let isKnown = self.state.withLock { state in
                var position = first
                let end = min(first + Self.step, Int(last), state.indexes.count)
                while position < end {
                    if state.indexes[position] > index.rawValue { pages.append(UInt32(position + 1)) }
                    position += 1
                }
                return state.start <= index
            }
            guard isKnown else { return nil }
        }
        return pages
    }
}

/// The changes that an engine has applied since its start.
final class ChangeRecords: Sendable {
    /// The number of terms to remember.
    private static let termCount = 1024

    private struct State {
        var databases: [DatabaseKey: ChangedPages] = [:]
        /// The first entry of each term.
        var terms: [(index: LogIndex, term: Term)] = []
    }

    private let state = Mutex(State())

    subscript(key: DatabaseKey) -> ChangedPages? { self.state.withLock { $0.databases[key] } }

    /// No entry after this index has changed a database that still has a file.
    var newest: LogIndex { self.state.withLock { Array($0.databases.values) }.map(\.newest).max() ?? .zero }

    /// Returns the records of a database whose file has all changes up to `index`.
    func open(_ key: DatabaseKey, at index: LogIndex) -> ChangedPages {
        let pages = self.state.withLock { state in
            let pages = state.databases[key] ?? ChangedPages()
            state.databases[key] = pages
            return pages
        }
        pages.opened(at: index)
        return pages
    }

    /// Forgets a database that does not exist. If it is created again, all its pages are changes.
    func forget(_ key: DatabaseKey) { self.state.withLock { $0.databases[key] = nil } }

    func began(_ term: Term, at index: LogIndex) {
        self.state.withLock { state in
            if state.terms.count == Self.termCount { state.terms.removeFirst() }
            state.terms.append((index, term))
        }
    }

    /// Returns the term of an applied entry, or `nil` if the engine has not seen the beginning of that term.
    func term(of index: LogIndex) -> Term? { self.state.withLock { $0.terms.last { $0.index <= index }?.term } }
}
