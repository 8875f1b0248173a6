import NIOCore

/// Tracks how many bytes of a result the client has granted, and holds back a part that exceeds them.
struct ResultWindow {
    /// A complete part that does not fit into the window.
    struct Held {
        var envelope: ByteBuffer
        var more: Bool
    }

    /// The number of granted bytes that are unused.
    private(set) var remaining: Int
    /// The part that waits for a grant, if it is complete.
    private(set) var held: Held?
    /// The size of the part that waits for a grant, whether or not it is complete.
    private(set) var needed: Int?

    init(granted: UInt64) { self.remaining = Int(clamping: granted) }

    /// Deducts the size of a complete part from the window.
    ///
    /// - Returns: `true` if the part can be sent. Otherwise, it is held back, and the client must be notified.
    mutating func send(_ envelope: ByteBuffer, more: Bool) -> Bool {
        let size = envelope.readableBytes
        guard size <= self.remaining else {
            self.held = Held(envelope: envelope, more: more)
            self.needed = size
            return false
        }
        self.remaining -= size
        return true
    }

    /// If the next part, which needs `size` bytes, exceeds the window, records that the result waits for a grant.
    ///
    /// - Returns: `true` if the client must be notified. Otherwise, the part fits, because a grant arrived after the
    ///   engine read the window.
    mutating func blocked(size: Int) -> Bool {
        guard size > self.remaining else { return false }
        self.needed = size
        return true
    }

    /// The action after a grant.
    enum Release {
        case nothing
        case resume
        case send(Held)
    }

    /// Enlarges the window.
    mutating func grant(_ bytes: UInt64) -> Release {
        let (sum, overflow) = self.remaining.addingReportingOverflow(Int(clamping: bytes))
        self.remaining = overflow ? .max : sum
        guard let needed = self.needed, needed <= self.remaining else { return .nothing }
        self.needed = nil
        guard let held = self.held else { return .resume }
        self.held = nil
        self.remaining -= needed
        return .send(held)
    }

    /// Ends the result, and drops the part that waits for a grant.
    mutating func end() {
        self.held = nil
        self.needed = nil
    }
}
