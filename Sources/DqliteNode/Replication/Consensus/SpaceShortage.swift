/// Decides when a node reports that its log cannot grow, and when it reports that the log can grow again.
///
/// The current file of the log can have space for small entries although there is none for larger ones. The shortage
/// therefore ends only when the log has accepted as many bytes as it rejected, or has allocated another file.
struct SpaceShortage: Sendable {
    /// The number of bytes that the log must accept to end the shortage, or `nil` if there is no shortage.
    private var missing: Int?

    var exists: Bool { self.missing != nil }

    /// Records that the log has rejected some bytes.
    ///
    /// - Returns: `true` if the shortage has just begun.
    mutating func rejected(_ size: Int) -> Bool {
        defer { self.missing = max(1, size) }
        return !self.exists
    }

    /// Records that the log has allocated another file.
    ///
    /// - Returns: `true` if the shortage has just ended.
    mutating func end() -> Bool { self.missing.take() != nil }

    /// Records that the log has accepted some bytes.
    ///
    /// - Returns: `true` if the shortage has just ended.
    mutating func accepted(_ size: Int) -> Bool {
        guard let missing = self.missing else { return false }
        self.missing = missing > size ? missing - size : nil
        return !self.exists
    }
}
