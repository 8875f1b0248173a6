extension SessionReport {
    /// The number as the log and the commands show it.
    package var id: String { String(self.number, radix: 16) }

    /// How likely the session is to hold up others, or to be held up. It is zero for an idle session.
    package var urgency: Int {
        self.holdsWriteLock ? 4 : self.awaitsWriteLock ? 3 : self.running ? 2 : self.inTransaction ? 1 : 0
    }

    /// Returns `true` if a list shows this session before another one.
    package func precedes(_ other: SessionReport) -> Bool {
        (self.urgency, self.lockAgeMilliseconds, self.timeInState, other.number)
            > (other.urgency, other.lockAgeMilliseconds, other.timeInState, self.number)
    }

    /// Between two statements, the age of the transaction counts, because its client may keep it busy.
    private var timeInState: UInt64 {
        self.running ? self.stateAgeMilliseconds : max(self.stateAgeMilliseconds, self.transactionAgeMilliseconds)
    }
}
