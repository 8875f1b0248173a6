/// The sessions whose responses are held until all changes that the responses may show are committed and applied.
struct Gates {
    struct Waiter {
        /// The sequence number of the newest transaction that must be applied before the response is sent.
        let sequence: UInt64
        let session: any DatabaseSession
        /// Identifies the wait to the session.
        let ticket: UInt64
    }

    /// The waiters in ascending order of their sequence numbers, starting at index `first`.
    private(set) var waiters: [Waiter] = []
    private var first = 0

    var count: Int { self.waiters.count - self.first }

    mutating func insert(_ waiter: Waiter) {
        // Search from the end, because the new waiter nearly always belongs there.
        var position = self.waiters.count
        while position > self.first, self.waiters[position - 1].sequence > waiter.sequence { position -= 1 }
        self.waiters.insert(waiter, at: position)
    }

    /// Removes and returns the waiters for sequence numbers up to `sequence`.
    mutating func take(through sequence: UInt64) -> [Waiter] {
        var end = self.first
        while end < self.waiters.count, self.waiters[end].sequence <= sequence { end += 1 }
        defer {
            self.first = end
            // Shorten the array even if some waiters remain, because under load there are always some.
            if 2 * self.first >= self.waiters.count {
                self.waiters.removeFirst(self.first)
                self.first = 0
            }
        }
        return Array(self.waiters[self.first..<end])
    }

    /// Removes and returns the waiters for sequence numbers above `sequence`.
    mutating func take(above sequence: UInt64) -> [Waiter] {
        var begin = self.waiters.count
        while begin > self.first, self.waiters[begin - 1].sequence > sequence { begin -= 1 }
        defer { self.waiters.removeSubrange(begin...) }
        return Array(self.waiters[begin...])
    }
}
