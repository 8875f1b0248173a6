/// Future events, ordered by time. Events with the same time keep the order in which they were added.
struct EventQueue {
    private struct Event {
        let time: VirtualTime
        let order: Int
        let action: () -> Void

        func isBefore(_ other: Self) -> Bool {
            self.time != other.time ? self.time < other.time : self.order < other.order
        }
    }

    private var heap: [Event] = []
    private var order = 0

    mutating func add(at time: VirtualTime, _ action: @escaping () -> Void) {
        self.order += 1
        self.heap.append(Event(time: time, order: self.order, action: action))
        var index = self.heap.count - 1
        while index > 0, self.heap[index].isBefore(self.heap[(index - 1) / 2]) {
            self.heap.swapAt(index, (index - 1) / 2)
            index = (index - 1) / 2
        }
    }

    /// Removes and returns the next event, or returns `nil` if there is none up to the given time.
    mutating func next(through end: VirtualTime) -> (time: VirtualTime, action: () -> Void)? {
        guard let first = self.heap.first, first.time <= end else { return nil }
        self.heap.swapAt(0, self.heap.count - 1)
        self.heap.removeLast()
        var index = 0
        while true {
            var least = index
            for child in [2 * index + 1, 2 * index + 2]
            where child < self.heap.count && self.heap[child].isBefore(self.heap[least]) {
                least = child
            }
            if least == index { return (first.time, first.action) }
            self.heap.swapAt(index, least)
            index = least
        }
    }
}
