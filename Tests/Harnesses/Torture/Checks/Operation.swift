/// The outcome of an operation, as its client knows it.
package enum Outcome: String, Codable, Hashable, Sendable {
    /// The operation took effect.
    case acknowledged
    /// The operation had no effect and never will.
    case failed
    /// The operation may have taken effect, or may do so later.
    case unknown
}

/// An operation of a client, with its outcome.
package struct Operation<Action: Codable & Hashable & Sendable>: Codable, Hashable, Sendable {
    /// The client, which performs one operation at a time.
    package var client: Int
    /// The time of the request, since the start of the run.
    package var began: Duration
    /// The time of the response.
    package var ended: Duration
    package var outcome: Outcome
    package var action: Action

    package init(client: Int, began: Duration, ended: Duration, outcome: Outcome, action: Action) {
        self.client = client
        self.began = began
        self.ended = ended
        self.outcome = outcome
        self.action = action
    }

    /// Whether the operation may have taken effect.
    package var mayBeDone: Bool { self.outcome != .failed }
}

extension Operation: CustomStringConvertible {
    package var description: String {
        "\(self.began.text)–\(self.ended.text) client \(self.client) \(self.outcome): \(self.action)"
    }
}

extension Duration {
    /// The duration in seconds, with six decimals.
    package var text: String {
        let (seconds, attoseconds) = self.components
        let micros = String(attoseconds / 1_000_000_000_000)
        return "\(seconds)." + String(repeating: "0", count: max(0, 6 - micros.count)) + micros + "s"
    }
}
