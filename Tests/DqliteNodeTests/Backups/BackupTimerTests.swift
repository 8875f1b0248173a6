import TestTraits
import Testing

@testable import DqliteNode

@Suite(.exclusive) struct BackupTimerTests {
    private let start = ContinuousClock.now
    private static let (hour, day, noon) = (3600, 86400, 1_700_000_000)

    private func at(_ seconds: Int) -> ContinuousClock.Instant { self.start + .seconds(seconds) }

    /// Returns the timer of a node that has started and found a backup of this age.
    private func timer(findingAge age: Int) -> BackupTimer {
        var timer = BackupTimer(interval: .seconds(Self.day))
        timer.found(BackupName(number: 5, time: Self.noon - age), now: self.start, systemTime: Self.noon)
        return timer
    }

    @Test func restartKeepsTheSchedule() {
        let timer = self.timer(findingAge: 23 * Self.hour)
        #expect(timer.age(now: self.at(10)) == .seconds(23 * Self.hour + 10) && timer.nextNumber == 6)
        #expect(timer.remaining(now: self.start) == .seconds(Self.hour))
        #expect(timer.remaining(now: self.at(Self.hour)) == .zero)
    }

    @Test(arguments: [30 * day, -30 * day])
    func missedOrFutureBackupCausesOneBackup(age: Int) {
        var timer = self.timer(findingAge: age)
        #expect(timer.remaining(now: self.start) == .zero)
        timer.succeeded(number: 6, now: self.at(5))
        #expect(timer.remaining(now: self.at(5)) == .seconds(Self.day) && timer.age(now: self.at(7)) == .seconds(2))
    }

    @Test func smallClockDifferenceCausesNoBackup() {
        #expect(self.timer(findingAge: -3).remaining(now: self.start) == .seconds(Self.day))
    }

    @Test(arguments: [400 * day, -400 * day])
    func wrongClockHasNoEffectOnARunningNode(error: Int) {
        var timer = self.timer(findingAge: 0)
        timer.found(BackupName(number: 5, time: Self.noon), now: self.at(60), systemTime: Self.noon + error)
        #expect(timer.age(now: self.at(60)) == .seconds(60))
        // Another node has made this one.
        timer.found(BackupName(number: 6, time: Self.noon), now: self.at(120), systemTime: Self.noon + error)
        #expect(timer.remaining(now: self.at(120)) >= .seconds(Self.day - 60) && timer.nextNumber == 7)
    }

    @Test func movingBackupsAwayCausesNoBackup() {
        var timer = self.timer(findingAge: 0)
        timer.found(nil, now: self.at(60), systemTime: Self.noon + 60)
        #expect(timer.remaining(now: self.at(60)) == .seconds(Self.day - 60) && timer.nextNumber == 6)
    }

    @Test func failuresAreRetriedLessAndLessOften() {
        var timer = BackupTimer(interval: .seconds(Self.day))
        #expect(timer.remaining(now: self.start) == .zero)
        for minutes in [1, 2, 4, 8, 16, 32, 60, 60] {
            timer.failed("full", now: self.start)
            #expect(timer.remaining(now: self.start) == .seconds(60 * minutes) && timer.age(now: self.start) == nil)
        }
    }
}
