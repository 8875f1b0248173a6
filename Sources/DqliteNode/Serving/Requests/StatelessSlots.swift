import DqliteProtocol
import NIOCore

/// Decides when the requests of session 0 run, and in which slot.
///
/// The reads and the writes of each database have separate semaphores, so that writes that wait for the write lock hold
/// up nothing else. A result that has sent its first part needs no permit anymore, because it may wait for its reader
/// for a long time.
struct StatelessSlots {
    /// The requests that share a semaphore.
    struct Queue: Hashable {
        let database: String
        let isWrite: Bool

        init(_ envelope: RequestEnvelope) {
            self.database = envelope.header.database
            self.isWrite = envelope.isWrite
        }
    }

    private struct Semaphore {
        var taken = 0
        var waiting: CircularBuffer<UInt64>?

        /// Returns `true` if a request gets a permit now. Otherwise, it waits.
        mutating func take(_ id: UInt64, limit: Int) -> Bool {
            guard self.taken >= limit else {
                self.taken += 1
                return true
            }
            if self.waiting == nil { self.waiting = CircularBuffer() }
            self.waiting?.append(id)
            return false
        }
    }

    /// A slot keeps its session of the engine, so it prefers requests for the same database.
    private struct Slot {
        var queue: Queue
        var request: UInt64?
        var hasPermit = true
        var lastUse: UInt64
    }

    /// A request that finds no free slot for its database gets a new one, until there are this many. After that, it
    /// takes over the free slot that has been unused for the longest time, and gets a new one only if none is free.
    static let retained = 128

    private var slots: [Slot] = []
    private var semaphores: [Queue: Semaphore] = [:]
    private var uses: UInt64 = 0
    private let limit: Int

    /// - Parameter limit: The number of permits in each queue.
    init(limit: Int) { self.limit = limit }

    /// The ID of the request in a slot, or `nil` if the slot is free.
    subscript(slot: Int) -> UInt64? { self.slots[slot].request }

    /// Returns the slot in which a new request runs, or `nil` if it has to wait.
    mutating func add(_ id: UInt64, to queue: Queue) -> Int? {
        self.semaphores[queue, default: Semaphore()].take(id, limit: self.limit) ? self.place(id, of: queue) : nil
    }

    private mutating func place(_ id: UInt64, of queue: Queue) -> Int {
        self.uses += 1
        let slot = Slot(queue: queue, request: id, lastUse: self.uses)
        var index = self.slots.firstIndex { $0.request == nil && $0.queue.database == queue.database }
        if index == nil, self.slots.count >= Self.retained {
            let free = self.slots.indices.lazy.filter { [slots] in slots[$0].request == nil }
            index = free.min { self.slots[$0].lastUse < self.slots[$1].lastUse }
        }
        if let index { self.slots[index] = slot } else { self.slots.append(slot) }
        return index ?? self.slots.count - 1
    }

    /// Ends the request in a slot. Returns the ID of the request that now runs there, if any.
    mutating func finish(_ slot: Int) -> UInt64? {
        let next = self.passPermit(of: slot)
        self.slots[slot].request = next
        self.slots[slot].hasPermit = next != nil
        return next
    }

    /// Lets the request in a slot continue without its permit. Returns the request that gets the permit, if any.
    mutating func giveUpPermit(_ slot: Int) -> (id: UInt64, slot: Int)? {
        self.passPermit(of: slot).map { ($0, self.place($0, of: self.slots[slot].queue)) }
    }

    private mutating func passPermit(of slot: Int) -> UInt64? {
        guard self.slots[slot].hasPermit, let index = self.semaphores.index(forKey: self.slots[slot].queue) else {
            return nil
        }
        self.slots[slot].hasPermit = false
        if let next = self.semaphores.values[index].waiting?.popFirst() { return next }
        self.semaphores.values[index].taken -= 1
        if self.semaphores.values[index].taken == 0 { self.semaphores.remove(at: index) }
        return nil
    }

    mutating func removeWaiting(_ id: UInt64, from queue: Queue) {
        self.semaphores[queue]?.waiting?.removeAll { $0 == id }
    }
}
