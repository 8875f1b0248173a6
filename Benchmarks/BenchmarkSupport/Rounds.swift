/// The rounds in which the two sides of a comparison alternate.
package struct Rounds: Sendable {
    package let count: Int
    /// The length of one side's part of a round.
    package let time: Duration

    package init(isQuick: Bool) {
        (self.count, self.time) = isQuick ? (1, .milliseconds(100)) : (9, .milliseconds(500))
    }

    /// Returns the results of both sides for each round.
    package func run<First, Second>(
        _ first: () async throws -> First, _ second: () async throws -> Second
    ) async throws -> [(First, Second)] {
        var results: [(First, Second)] = []
        for round in 0..<self.count {
            // Alternate the order, because each side affects the disk and the caches for the next one.
            if round.isMultiple(of: 2) {
                results.append((try await first(), try await second()))
            } else {
                let early = try await second()
                results.append((try await first(), early))
            }
        }
        return results
    }

    package static func showTitles(_ title: String, _ first: String, _ second: String) {
        printLine(title.padded(40), first.leftPadded(13), second.leftPadded(13), "  ratio  range")
    }

    /// Prints the medians of both sides, and the median and the range of the rounds' ratios.
    package static func show(_ title: String, _ results: [(Double, Double)], digits: Int) {
        let ratios = results.map { $0 / $1 }.sorted()
        printLine(
            "  " + title.padded(38), format(median(results.map(\.0)), digits).leftPadded(13),
            format(median(results.map(\.1)), digits).leftPadded(13), format(median(ratios), 2).leftPadded(7),
            " \(format(ratios[0], 2)) to \(format(ratios[ratios.count - 1], 2))")
    }
}
