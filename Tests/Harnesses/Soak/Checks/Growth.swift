/// The steady rise of a figure that should be level, such as the memory of a process under constant load.
package struct Growth: Hashable, Sendable {
    /// The rise that a figure may have without a leak: the larger of an amount and a share of its first level.
    package struct Tolerance: Hashable, Sendable {
        package var amount: Double
        package var share: Double

        package init(amount: Double, share: Double = 0) { (self.amount, self.share) = (amount, share) }
    }

    private static let windows = 6
    /// The fewest samples that allow a judgment.
    package static let minimumSamples = 4 * Self.windows

    /// The level of the figure in each window.
    package let levels: [Double]

    /// Returns the growth of a figure, or `nil` if the figure does not keep growing.
    ///
    /// A figure keeps growing if its ``levels(of:)`` rise by more than the tolerance, and if all windows but one
    /// contribute to that. A few steps are no leak: an allocator keeps the memory of its busiest moment, and other
    /// programs can slow the machine down for a long time.
    ///
    /// - Parameter samples: At least ``minimumSamples`` values in the order of their time.
    package init?(of samples: [Double], tolerance: Tolerance) {
        let levels = Self.levels(of: samples)
        let allowed = max(tolerance.amount, tolerance.share * levels[0])
        let rises = zip(levels.dropFirst(), levels).map { $0 - $1 }
        let total = rises.reduce(0, +)
        let least = max(allowed / 2, total / 4) / Double(rises.count)
        guard total > allowed, rises.count(where: { $0 > least }) >= rises.count - 1 else { return nil }
        self.levels = levels
    }

    /// Returns the lowest decile in each of six windows, which follow a warm-up of a quarter of the samples.
    ///
    /// Bursts of work and other programs only ever add to a figure, so they hardly move its low values. A leak does.
    package static func levels(of samples: [Double]) -> [Double] {
        precondition(samples.count >= Self.minimumSamples, "too few samples")
        let judged = Array(samples.dropFirst(samples.count / 4))
        return (0..<Self.windows).map { window in
            lowestDecile(of: judged[window * judged.count / Self.windows..<(window + 1) * judged.count / Self.windows])
        }
    }
}

/// Returns the value below which a tenth of the values lie. There must be at least one.
package func lowestDecile(of values: some Collection<Double>) -> Double { values.sorted()[values.count / 10] }
