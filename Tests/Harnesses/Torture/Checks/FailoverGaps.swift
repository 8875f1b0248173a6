import TestSupport

/// Statistics about the longest time without an acknowledged write after each fault.
package struct FailoverGaps: Hashable, Sendable {
    package var median: Duration
    package var maximum: Duration
    package var count: Int

    /// Finds the longest gap between acknowledgments in the time from each fault to the next. Returns `nil` if there
    /// were no faults.
    ///
    /// - Parameters:
    ///   - faults: The start times of the faults, in order. Faults that start within half a second count as one.
    ///   - acknowledgments: The times of the acknowledgments, in any order.
    ///   - end: The time at which the measurement after the last fault ends.
    package init?(faults: [Duration], acknowledgments: [Duration], end: Duration) {
        let acknowledgments = acknowledgments.sorted()
        var gaps: [Duration] = []
        let faults = FailoverGaps.distinct(faults)
        for (index, began) in faults.enumerated() {
            let ended = index + 1 < faults.count ? faults[index + 1] : end
            // The first gap starts with the last acknowledgment before the fault.
            let first = acknowledgments.sortedCount(before: began)
            var last = first > 0 ? acknowledgments[first - 1] : began
            var longest = Duration.zero
            for time in acknowledgments[first...] {
                longest = max(longest, time - last)
                last = time
                if time > ended { break }
            }
            if last < ended { longest = max(longest, ended - last) }
            gaps.append(longest)
        }
        guard !gaps.isEmpty else { return nil }
        gaps.sort()
        self.median = gaps[gaps.count / 2]
        self.maximum = gaps.last!
        self.count = gaps.count
    }

    /// Returns the times, but omits each one that is at most half a second after the previous returned time.
    package static func distinct(_ times: [Duration]) -> [Duration] {
        times.reduce(into: []) { apart, time in
            if apart.last.map({ time - $0 > .milliseconds(500) }) ?? true { apart.append(time) }
        }
    }
}
