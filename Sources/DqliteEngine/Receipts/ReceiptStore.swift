internal import DequeModule
internal import DqliteProtocol
internal import DqliteRaft
internal import DqliteWire
internal import Synchronization

/// The receipts in the newest applied entries of all databases.
///
/// Almost no receipt is ever needed, so they stay encoded, and a search reads them one by one. Large results have a
/// limit of their own, so that they cannot displace the knowledge of which writes were committed.
final class ReceiptStore: Sendable {
    enum Finding: Equatable {
        case receipt(Receipt)
        /// No entry after the given index has a receipt of the write.
        case absent
        /// The store no longer has all entries after the given index.
        case forgotten
    }

    /// The size in bytes above which the receipts of an entry can lose their rows.
    private static let smallSize = 1024

    private struct Item {
        let index: LogIndex
        let database: DatabaseKey
        let bytes: [UInt8]

        /// The approximate memory of the item, in bytes.
        var size: Int { self.bytes.count + 128 }
    }

    /// The items of consecutive entries.
    private struct Items {
        private var items = Deque<Item>()
        private var size = 0

        /// Returns the index of the newest item that was removed to make space, if any.
        mutating func append(_ item: Item, limit: Int) -> LogIndex? {
            self.items.append(item)
            self.size += item.size
            var removed: LogIndex?
            while self.size > limit, let oldest = self.items.popFirst() {
                self.size -= oldest.size
                removed = oldest.index
            }
            return removed
        }

        /// Returns the items of a database after an index, newest first.
        func items(of database: DatabaseKey, after floor: LogIndex) -> [Item] {
            (0..<self.items.count).reversed().lazy.map { self.items[$0] }.prefix { $0.index > floor }
                .filter { $0.database == database }
        }
    }

    private struct State {
        /// All receipts, but without the rows of large entries.
        var all = Items()
        /// The complete receipts of the newest large entries.
        var large = Items()
        var newest = LogIndex.zero
        /// The index after which the store has all receipts, or `nil` before the first entry.
        var horizon: LogIndex?
    }

    private let state = Mutex(State())
    private let limit: Int

    /// - Parameter limit: The memory for receipts, and also that for large results, in bytes.
    init(limit: Int) { self.limit = limit }

    /// Records that the store will see all entries after an index. Only the first call has an effect.
    func begin(after index: LogIndex) { self.state.withLock { $0.horizon = $0.horizon ?? index } }

    /// Adds the encoded receipts of a committed entry. Call this in log order.
    func add(_ bytes: [UInt8], of database: DatabaseKey, at index: LogIndex) {
        let item = Item(index: index, database: database, bytes: bytes)
        var short: Item?
        if bytes.count > Self.smallSize, var decoded = Self.decode(item) {
            for position in decoded.receipts.indices { decoded.receipts[position].rows = [] }
            short = Item(index: index, database: database, bytes: decoded.protobufBytes())
        }
        self.state.withLock { state in
            guard index > state.newest else { return }
            state.newest = index
            if short != nil { _ = state.large.append(item, limit: self.limit) }
            state.horizon = state.all.append(short ?? item, limit: self.limit) ?? state.horizon ?? index.previous
        }
    }

    /// Returns the last receipt of a write that was sent after the entry at `floor` was committed.
    func find(_ write: WriteID, in database: DatabaseKey, after floor: LogIndex) -> Finding {
        let (all, large, horizon) = self.state.withLock { state in
            (state.all.items(of: database, after: floor), state.large.items(of: database, after: floor), state.horizon)
        }
        for item in all {
            guard let decoded = Self.decode(item) else { return .forgotten }
            guard decoded.receipts.contains(where: { $0.write == write }) else { continue }
            let complete = large.first { $0.index == item.index }.flatMap(Self.decode) ?? decoded
            if let receipt = complete.receipts.last(where: { $0.write == write }) { return .receipt(receipt) }
        }
        return horizon.map { $0 <= floor } == true ? .absent : .forgotten
    }

    private static func decode(_ item: Item) -> Receipts? {
        item.bytes.withUnsafeBytes { bytes in
            var reader = ProtobufReader(bytes, message: Receipts.messageName)
            return try? Receipts(protobuf: &reader)
        }
    }
}

extension Receipt {
    var write: WriteID { WriteID(session: self.session, sequence: self.sequence) }
}
