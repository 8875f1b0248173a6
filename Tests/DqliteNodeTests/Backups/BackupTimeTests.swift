import TestSupport
import TestTraits
import Testing

@testable import DqliteNode

/// Compares the selection and the expiry of moments with the true times, which only the test knows (rule 66).
@Suite(.exclusive) struct BackupTimeTests {
    private static let (hour, year): (Int64, Int64) = (3_600_000, 365 * 86_400_000)
    private static let start = 50 * Self.year

    /// Returns a history whose rounds are numbered from 1 on.
    private func history(_ labels: [Int64]) -> History {
        History(label: "c", names: labels.enumerated().map { "history-c/rounds/1-\($0 + 1)-1-\($1)-0" })
    }

    /// Returns the true times of 100 rounds, and their labels. For some rounds, the clock is wrong by `error`.
    private func rounds(every step: Int64, error: Int64, _ random: inout SeededRandom) -> (
        times: [Int64], labels: [Int64], wrong: Range<Int>
    ) {
        let first = 1 + random.below(90)
        let wrong = first..<first + 1 + random.below(8)
        let times = (0..<100).map { Self.start + step * $0 + Int64(random.below(Int(step) / 2)) }
        return (times, times.enumerated().map { $1 + (wrong.contains($0) ? error : 0) }, wrong)
    }

    @Test(arguments: [0, hour, -hour, year, -year]) func timeNeverSelectsOneWrongMoment(error: Int64) {
        var random = SeededRandom(seed: error.magnitude)
        for _ in 0..<20 {
            let (times, labels, wrong) = self.rounds(every: 10_000, error: error, &random)
            let history = self.history(labels)
            for (position, time) in times.enumerated() {
                let found = history.moments(at: DqliteBackupTime(milliseconds: time + 1)).map(\.number)
                if error == 0 {
                    #expect(found == [UInt64(position + 1)])
                } else if !wrong.contains(position) {
                    #expect(found.contains(UInt64(position + 1)), "\(position) with \(wrong)")
                }
            }
        }
    }

    @Test(arguments: [0, hour, -hour, year, -year]) func wrongClockNeitherStopsNorHastensTheExpiry(error: Int64) throws
    {
        var random = SeededRandom(seed: error.magnitude)
        var settings = DqliteNodeConfiguration.ContinuousBackup()
        settings.retention = .milliseconds(40 * Self.hour)
        for _ in 0..<20 {
            let (times, labels, _) = self.rounds(every: Self.hour, error: error, &random)
            for count in [50, 75, 100] {
                let history = self.history(Array(labels.prefix(count)))
                let expired = history.expiredMoments(
                    upTo: history.rounds[count - 1], idle: .zero,
                    now: DqliteBackupTime(milliseconds: labels[count - 1]), settings)
                try #require(!expired.isEmpty)
                let age = times[count - 1] - times[expired.count - 1]
                // Each of the two jumps can count for an eighth of the period.
                #expect((error == 0 ? 40 : 30) * Self.hour <= age && age < 44 * Self.hour)
            }
        }
    }

    @Test func newestMomentAgesWithoutALaterOne() {
        let (history, settings) = (self.history([10, 20, 30]), DqliteNodeConfiguration.ContinuousBackup())
        func expired(idle: Duration) -> [UInt64] {
            let now = DqliteBackupTime(milliseconds: Self.year)
            return history.expiredMoments(upTo: history.rounds[1], idle: idle, now: now, settings).map(\.number)
        }
        #expect(expired(idle: .zero) == [])
        #expect(expired(idle: settings.retention) == [1, 2])
    }

    @Test func momentBeforeAClockHasGoneBackFitsAllTimesUntilALaterLabel() {
        // The second moment is from second 109, on a clock that is 12 seconds behind.
        let time = DqliteBackupTime(milliseconds: 108_000)
        #expect(self.history([100_000, 97000]).moments(at: time).map(\.number) == [1, 2])
        #expect(self.history([100_000, 97000, 120_000]).moments(at: time).map(\.number) == [1, 2])
    }
}
