package import TestSupport

/// A long delay between a node and the other nodes, in one direction. Clients still reach the node.
package struct Lag: Hashable, Sendable, CustomStringConvertible {
    /// Whether the messages to the node are late, and not those from it.
    package var isInward: Bool
    /// The delay of each message, or `nil` if all messages wait for the end of the fault.
    package var delay: Duration?
    /// The time after which the node is also suspended, if any. It continues just before the fault ends, when late
    /// acknowledgments and the requests of clients are waiting for it.
    package var suspension: Duration?
    /// It exceeds the election timeout, and so does the delay.
    package var lasting: Duration

    package init(using random: inout SeededRandom) {
        self.isInward = random.chance(80)
        // Clients need a few seconds to leave a silent leader, and to write through its successor.
        self.lasting = .milliseconds(2500 + random.below(3000))
        self.delay = random.once(in: 2) ? self.lasting + .milliseconds(random.below(200)) : nil
        self.suspension = random.chance(85) ? .milliseconds(200 + random.below(500)) : nil
    }

    package var description: String {
        "messages \(self.isInward ? "to" : "from") it are \(self.delay.map { "delayed by \($0.text)" } ?? "held") "
            + "for \(self.lasting.text)\(self.suspension.map { ", and it is suspended after \($0.text)" } ?? "")"
    }
}
