/// Relates moments to times (rule 66). Their order is that of their numbers. A time is only a label from the clock of
/// some leader, so both selection and expiry use nothing but the lengths of the moments.
extension History {
    /// Returns how long a moment has lasted, in milliseconds. If the clock has gone back, the size of that step stands
    /// for the unknown length.
    static func length(of moment: Round, until next: DqliteBackupTime) -> Int64 {
        abs(next.milliseconds - moment.time.milliseconds)
    }

    /// Returns the moments that have lasted at a time. There are several only if a clock has gone back.
    func moments(at time: DqliteBackupTime) -> [Round] {
        #if PlantedDefects
            if PlantedDefect.current == .selectsByClock { return self.moments.prefix { $0.time <= time }.suffix(1) }
        #endif
        let ended = zip(self.moments.indices, self.moments.dropFirst()).filter { position, next in
            let moment = self.rounds[position]
            guard moment.time <= time else { return false }
            if Self.length(of: moment, until: time) < Self.length(of: moment, until: next.time) { return true }
            // If the clock has gone back, only a later label tells that the moment has ended.
            guard next.time < moment.time else { return false }
            return self.rounds[position...].first { $0.time > moment.time }.map { time < $0.time } ?? true
        }
        return ended.map { self.rounds[$0.0] } + self.moments.suffix(1).filter { $0.time <= time }
    }

    /// Returns the moments that have begun at least the retention period ago.
    ///
    /// A long moment looks like a jump of the clock, so it counts for at most an eighth of that period.
    ///
    /// - Parameters:
    ///   - newest: The round from which the caller continues. Later ones are from a replaced leader.
    ///   - idle: How long that round has been the newest one, by a monotonic clock.
    func expiredMoments(
        upTo newest: Round, idle: Duration, now: DqliteBackupTime, _ settings: DqliteNodeConfiguration.ContinuousBackup
    ) -> ArraySlice<Round> {
        #if PlantedDefects
            if PlantedDefect.current == .expiresByClock {
                return self.moments.prefix {
                    .milliseconds(now.milliseconds - $0.time.milliseconds) >= settings.retention
                }
            }
        #endif
        let longest: Duration = settings.longestMoment
        var (moments, age, end) = (self.moments.prefix { $0.number <= newest.number }, Duration.zero, now)
        while let moment = moments.last {
            age = max(idle, age + min(longest, .milliseconds(Self.length(of: moment, until: end))))
            if age >= settings.retention { break }
            end = moments.removeLast().time
        }
        return moments
    }
}

extension DqliteNodeConfiguration.ContinuousBackup {
    /// The most that one moment counts toward the retention period.
    var longestMoment: Duration { max(self.retention / 8, self.interval * 2) }
}
