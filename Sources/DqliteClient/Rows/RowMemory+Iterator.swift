import DqliteProtocol

extension RowMemory {
    /// Returns the iterator of a complete result, or `nil` if another one was created before, like ``RowSource``.
    func makeIterator() -> Iterator? { self.claimIterator() ? Iterator(memory: self) : nil }

    /// Returns the rows of a complete result, which a `CellRowsWriter` has written.
    struct Iterator {
        private let memory: RowMemory
        /// The offset of the next row.
        private var offset = 0
        private let rows: UnsafeRawBufferPointer

        fileprivate init(memory: RowMemory) {
            self.memory = memory
            self.rows = memory.withBytes { $0 }
        }

        @inline(__always)
        mutating func next() -> DqliteRow? {
            let start = self.offset
            guard start < self.rows.count, let rows = self.rows.baseAddress else { return nil }
            self.offset += CellRow(at: rows + start).size
            return DqliteRow(memory: self.memory, offset: start)
        }
    }
}
