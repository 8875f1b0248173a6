internal import DqliteProtocol
internal import DqliteRaft
internal import DqliteWire
internal import Synchronization

/// The receipts in the newest applied entries of all databases.
///
/// Almost no receipt is ever needed, so they stay encoded, and a search reads them one by one.
final class ReceiptStore: Sendable {
    enum Finding: Equatable {
        case receipt(Receipt)
        /// No entry after the given index has a receipt of the write.
        case absent
        /// The store no longer has all entries after the given index.
        case forgotten
    }

    private struct Item {
        let index: LogIndex
        let database: DatabaseKey
        let bytes: [UInt8]

        /// The approximate memory of the item, in bytes.
        var size: Int { self.bytes.count + 128 }
    }

    private struct State {
        var items = Queue<Item>()
        var size = 0
        var newest = LogIndex.zero
        /// The index after which the store has all receipts, or `nil` before the first entry.
        var horizon: LogIndex?
    }

    private let state = Mutex(State())
    private let limit: Int

    /// - Parameter limit: The memory for receipts, in bytes.
    init(limit: Int) { self.limit = limit }

    /// Records that the store will see all entries after an index. Only the first call has an effect.
    func begin(after index: LogIndex) { self.state.withLock { $0.horizon = $0.horizon ?? index } }

    /// Adds the encoded receipts of a committed entry. Call this in log order.
    func add(_ bytes: [UInt8], of database: DatabaseKey, at index: LogIndex) {
        let item = Item(index: index, database: database, bytes: bytes)
        self.state.withLock { state in
            guard index > state.newest else { return }
            state.newest = index
            state.horizon = state.horizon ?? index.previous
            state.items.append(item)
            state.size += item.size
            while state.size > self.limit, let oldest = state.items.popFirst() {
                state.size -= oldest.size
                state.horizon = oldest.index
            }
        }
    }

    /// Returns the last receipt of a write that was sent after the entry at `floor` was committed.
    func find(_ write: WriteID, in database: DatabaseKey, after floor: LogIndex) -> Finding {
        let (entries, horizon) = self.state.withLock { state in
            let newer = (0..<state.items.count).reversed().lazy.map { [items = state.items] in items[$0] }
                .prefix { $0.index > floor }
            return (Array(newer.filter { $0.database == database }.map(\.bytes)), state.horizon)
        }
        for bytes in entries {
            let decoded = bytes.withUnsafeBytes { bytes -> Receipts? in
                var reader = ProtobufReader(bytes, message: Receipts.messageName)
                return try? Receipts(protobuf: &reader)
            }
            guard let decoded else { return .forgotten }
            if let receipt = decoded.receipts.last(where: { $0.write == write }) { return .receipt(receipt) }
        }
        return horizon.map { $0 <= floor } == true ? .absent : .forgotten
    }
}

extension Receipt {
    var write: WriteID { WriteID(session: self.session, sequence: self.sequence) }
}
