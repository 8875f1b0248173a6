import NIOCore

/// Decides when the requests of session 0 run, and in which slot.
///
/// Reads and writes take turns separately, so that writes that wait for the write lock hold up no reads. A result that
/// has sent its first part needs no turn anymore, because it may wait for its reader for a long time.
struct StatelessSlots {
    private struct Turns {
        var taken = 0
        var waiting = CircularBuffer<UInt64>()
    }

    private struct Request {
        let id: UInt64
        /// The position in ``turns`` of the turn that the request has, or `nil` if it has given it up.
        var turn: Int?
    }

    private var slots: [Request?] = []
    /// The turns of reads, and those of writes.
    private var turns = [Turns(), Turns()]
    private let limit: Int

    /// - Parameter limit: The number of turns for reads, and also that for writes.
    init(limit: Int) { self.limit = limit }

    /// The ID of the request in a slot, or `nil` if the slot is free.
    subscript(slot: Int) -> UInt64? { self.slots[slot]?.id }

    /// Returns the slot in which a new request runs, or `nil` if it has to wait.
    mutating func add(_ id: UInt64, isWrite: Bool) -> Int? {
        let turn = isWrite ? 1 : 0
        guard self.turns[turn].taken < self.limit else {
            self.turns[turn].waiting.append(id)
            return nil
        }
        self.turns[turn].taken += 1
        return self.place(Request(id: id, turn: turn))
    }

    private mutating func place(_ request: Request) -> Int {
        let slot = self.slots.firstIndex { $0 == nil } ?? self.slots.count
        if slot == self.slots.count { self.slots.append(request) } else { self.slots[slot] = request }
        return slot
    }

    /// Ends the request in a slot. Returns the ID of the request that now runs there, if any.
    mutating func finish(_ slot: Int) -> UInt64? {
        self.slots[slot] = self.passTurn(of: slot)
        return self.slots[slot]?.id
    }

    /// Lets the request in a slot continue without its turn. Returns the request that gets the turn, if any.
    mutating func giveUpTurn(_ slot: Int) -> (id: UInt64, slot: Int)? {
        self.passTurn(of: slot).map { ($0.id, self.place($0)) }
    }

    private mutating func passTurn(of slot: Int) -> Request? {
        guard let turn = self.slots[slot]?.turn else { return nil }
        self.slots[slot]?.turn = nil
        if let next = self.turns[turn].waiting.popFirst() { return Request(id: next, turn: turn) }
        self.turns[turn].taken -= 1
        return nil
    }

    mutating func removeWaiting(_ id: UInt64) {
        for turn in self.turns.indices { self.turns[turn].waiting.removeAll { $0 == id } }
    }
}
