import TestSupport

/// Checks whether operations on a register are linearizable if each value is written only once. It uses the zones of
/// Gibbons and Korach, "Testing Shared Memories" (1997), section 4.2.
///
/// No other operation may come between the operations on one value. If one of them ends before another starts, the time
/// between the first end and the last start is a forward zone, in which the register has this value. If all of them
/// overlap, their common time is a backward zone, and the register needs to have the value only at one point in it.
struct RegisterCheck {
    private struct Cluster {
        var write: (start: Int, end: Int)?
        var wasRead = false
        var firstEnd = Int.max
        var lastStart = Int.min
    }

    private var clusters: [UInt64: Cluster] = [:]

    /// Starts with a register whose value is zero.
    init() { self.clusters[0] = Cluster(write: (Int.min, Int.min), firstEnd: Int.min, lastStart: Int.min) }

    /// - Parameter end: The end time, or `nil` if the write may take effect at any later time.
    mutating func write(_ value: UInt64, start: Int, end: Int?) {
        self.clusters[value, default: Cluster()].write = (start, end ?? .max)
        self.extend(value, start: start, end: end ?? .max)
    }

    mutating func read(_ value: UInt64, start: Int, end: Int) {
        // The check ignores a write with an unknown outcome, unless its value was read.
        self.clusters[value, default: Cluster()].wasRead = true
        self.extend(value, start: start, end: end)
    }

    private mutating func extend(_ value: UInt64, start: Int, end: Int) {
        self.clusters[value]!.firstEnd = min(self.clusters[value]!.firstEnd, end)
        self.clusters[value]!.lastStart = max(self.clusters[value]!.lastStart, start)
    }

    /// Returns the first violation, or `nil` if there is none.
    func violation() -> String? {
        var forward: [(low: Int, high: Int, value: UInt64)] = []
        var backward: [(low: Int, high: Int, value: UInt64)] = []
        for (value, cluster) in self.clusters.sorted(by: { $0.key < $1.key }) {
            guard let write = cluster.write else { return "\(value) was read but never written" }
            if write.end == .max, !cluster.wasRead { continue }
            if cluster.firstEnd < write.start { return "\(value) was read before it was written" }
            if cluster.firstEnd < cluster.lastStart {
                forward.append((cluster.firstEnd, cluster.lastStart, value))
            } else {
                backward.append((cluster.lastStart, cluster.firstEnd, value))
            }
        }
        forward.sort { ($0.low, $0.high) < ($1.low, $1.high) }
        for (one, other) in zip(forward, forward.dropFirst()) where other.low < one.high {
            return "\(one.value) and \(other.value) contradict each other: each must have been written before the other"
        }
        let starts = forward.map(\.low)
        for zone in backward {
            // Forward zones do not overlap, so only the last one that starts earlier can contain this zone.
            let low = starts.sortedCount(before: zone.low)
            if low > 0, zone.high < forward[low - 1].high {
                return "\(zone.value) was written and overwritten while the value was \(forward[low - 1].value)"
            }
        }
        return nil
    }
}
