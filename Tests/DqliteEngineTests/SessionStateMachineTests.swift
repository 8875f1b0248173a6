import DqliteRaft
import TestTraits
import Testing

@testable import DqliteEngine

@Suite("Session state machine", .exclusive)
struct SessionStateMachineTests {
    typealias Machine = SessionStateMachine<Int>

    let start = Instant.now
    let limits = Machine.Limits(
        statementDuration: .seconds(200), transactionDuration: .seconds(600), transactionIdle: .seconds(60),
        pause: .seconds(300))

    func machine() -> Machine { Machine(limits: self.limits) }

    /// Returns a machine that runs operation 1.
    func running(timeout: Duration? = nil) -> Machine {
        var machine = self.machine()
        _ = machine.run(1, timeout: timeout, now: self.start)
        _ = machine.beginSlice()
        return machine
    }

    /// Returns a machine that has an open transaction and no operation.
    func inTransaction() -> Machine {
        var machine = self.running()
        machine.finish()
        _ = machine.delivered(now: self.start, isInTransaction: true)
        return machine
    }

    @Test("an operation runs from its request to its response")
    func oneOperation() {
        var machine = self.machine()
        #expect(machine.run(1, timeout: nil, now: self.start).name == "schedule")
        #expect(machine.beginSlice()?.name == "begin 1")
        #expect(machine.beginSlice()?.name == nil)
        machine.finish()
        #expect(machine.delivered(now: self.start, isInTransaction: false)?.name == nil)
        #expect(machine.nextAlarm == nil)
    }

    @Test("a late event for an earlier write-lock ticket has no effect")
    func lateEvents() {
        var machine = self.running()
        #expect(machine.writeLockGranted(2, now: self.start).name == "none")
        #expect(machine.writeLockGranted(1, now: self.start).name == "none")
        var waits = machine.waitForWriteLock(2)
        #expect(!waits)
        machine = self.running()
        #expect(machine.writeLockTimedOut(1, reason: .interrupted).name == "none")
        #expect(machine.stop == nil)
        waits = machine.waitForWriteLock(2)
        #expect(waits)
        machine = self.running()
        _ = machine.writeLockTimedOut(2, reason: .overloaded)
        waits = machine.waitForWriteLock(2)
        #expect(!waits)
        #expect(machine.stop == .overloaded)
    }

    @Test("the next operation can be requested while the response to the previous one is being delivered")
    func nextOperation() {
        var machine = self.running()
        #expect(machine.run(2, timeout: nil, now: self.start).name == "reject overlapping")
        machine.finish()
        #expect(machine.run(2, timeout: .seconds(1), now: self.start).name == "none")
        #expect(machine.run(3, timeout: nil, now: self.start).name == "reject overlapping")
        #expect(machine.delivered(now: self.start, isInTransaction: false)?.name == "begin 2")
        #expect(machine.nextAlarm == self.start + .seconds(1))
        #expect(machine.stop == nil)
    }

    @Test("an interrupt affects only the current operation")
    func interrupts() {
        var machine = self.machine()
        #expect(machine.interrupt().name == "none")
        _ = machine.run(1, timeout: nil, now: self.start)
        #expect(machine.stop == nil)
        _ = machine.beginSlice()
        #expect(machine.interrupt().name == "stopRunning")
        #expect(machine.stop == .interrupted)
        machine.finish()
        #expect(machine.interrupt().name == "none")
        _ = machine.run(2, timeout: nil, now: self.start)
        #expect(machine.interrupt().name == "none")
        #expect(machine.delivered(now: self.start, isInTransaction: false)?.name == "begin 2")
        #expect(machine.stop == .interrupted)
    }

    @Test("an operation that waits for a thread can end without waiting for its turn")
    func interruptsScheduledOperation() {
        var machine = self.machine()
        _ = machine.run(1, timeout: nil, now: self.start)
        #expect(machine.scheduledPlace == .pool(.query))
        #expect(machine.interrupt().name == "schedule")
        #expect(machine.scheduledPlace == .ending)
        #expect(machine.interrupt().name == "none")
    }

    @Test("a slice runs only in the place for which it was scheduled, but any pool thread can end an operation")
    func places() {
        var machine = self.running()
        #expect(machine.move(to: .lane, now: self.start) == .lane)
        #expect(machine.beginSlice(for: .pool(.query))?.name == nil)
        #expect(machine.interrupt().name == "wakeLane")
        #expect(machine.beginSlice(for: .ending)?.name == nil)
        #expect(machine.beginSlice(for: .lane)?.name == "proceed")
        #expect(machine.move(to: .pool(.query), now: self.start) == .ending)
        #expect(machine.beginSlice(for: .lane)?.name == nil)
        #expect(machine.beginSlice(for: .pool(.preparation))?.name == "proceed")
    }

    @Test("a resume that arrives just before a pause cancels only that pause")
    func resumeBeforePause() {
        var machine = self.running()
        #expect(machine.resume(now: self.start).name == "none")
        #expect(machine.pause(now: self.start, holdsWriteLock: false, isResumed: true) == false)
        #expect(machine.pause(now: self.start, holdsWriteLock: false) == true)
        #expect(machine.resume(now: self.start).name == "schedule")
        #expect(machine.resume(now: self.start).name == "none")
        #expect(machine.beginSlice()?.name == "proceed")
    }

    @Test("the write lock can be granted before the operation waits for it")
    func lockBeforeWait() {
        var machine = self.running()
        #expect(machine.writeLockGranted(7, now: self.start).name == "none")
        #expect(machine.waitForWriteLock(7) == false)
        #expect(machine.waitForWriteLock(8) == true)
        #expect(machine.writeLockGranted(7, now: self.start).name == "none")
        #expect(machine.writeLockGranted(8, now: self.start).name == "schedule")
        #expect(machine.beginSlice()?.name == "proceed")
        #expect(machine.waitForWriteLock(9) == true)
        let reason = StopReason.writeTimeout(waited: .seconds(5), held: .seconds(6))
        #expect(machine.writeLockTimedOut(8, reason: reason).name == "none")
        #expect(machine.writeLockTimedOut(9, reason: reason).name == "schedule")
        #expect(machine.stop == reason)
    }

    @Test("a timeout fails an operation that has not started, and stops one that has")
    func timeouts() {
        var scheduled = self.machine()
        _ = scheduled.run(1, timeout: .seconds(2), now: self.start)
        #expect(scheduled.nextAlarm == self.start + .seconds(2))
        #expect(scheduled.alarm(now: self.start + .seconds(1)).name == "none")
        #expect(scheduled.alarm(now: self.start + .seconds(2)).name == "fail 1")
        #expect(scheduled.beginSlice()?.name == nil)
        #expect(scheduled.delivered(now: self.start, isInTransaction: nil)?.name == nil)
        var running = self.running(timeout: .seconds(2))
        #expect(running.alarm(now: self.start + .seconds(2)).name == "stopRunning")
        #expect(running.stop == .timedOut(.seconds(2)))
        #expect(running.nextAlarm == nil)
        var waiting = self.running(timeout: .seconds(2))
        _ = waiting.waitForWriteLock(1)
        #expect(waiting.alarm(now: self.start + .seconds(2)).name == "schedule")
        var paused = self.running(timeout: .seconds(2))
        _ = paused.pause(now: self.start, holdsWriteLock: false)
        #expect(paused.alarm(now: self.start + .seconds(2)).name == "schedule")
    }

    @Test("an idle transaction is rolled back before the next operation starts")
    func idleTransaction() {
        var machine = self.inTransaction()
        #expect(machine.nextAlarm == self.start + .seconds(60))
        #expect(machine.alarm(now: self.start + .seconds(59)).name == "none")
        #expect(machine.alarm(now: self.start + .seconds(60)).name == "schedule")
        #expect(machine.run(2, timeout: nil, now: self.start).name == "none")
        #expect(machine.beginSlice()?.name == "rollBack")
        #expect(machine.delivered(now: self.start, isInTransaction: false)?.name == "begin 2")
    }

    @Test("a transaction ends at its maximum duration, even while an operation runs")
    func maximumDuration() {
        var machine = self.inTransaction()
        _ = machine.run(2, timeout: nil, now: self.start + .seconds(50))
        _ = machine.beginSlice()
        #expect(machine.nextAlarm == self.start + .seconds(55))
        #expect(machine.alarm(now: self.start + .seconds(249)).name == "none")
        #expect(machine.alarm(now: self.start + .seconds(600)).name == "stopRunning")
        #expect(machine.stop == .transactionTooLong(.seconds(600)))
        #expect(machine.nextAlarm == nil)
    }

    @Test("an operation stops after its maximum duration, without the time in which its result was paused")
    func statementDuration() {
        var machine = self.running()
        #expect(machine.pause(now: self.start + .seconds(150), holdsWriteLock: false) == true)
        #expect(machine.resume(now: self.start + .seconds(350)).name == "schedule")
        _ = machine.beginSlice()
        #expect(machine.alarm(now: self.start + .seconds(398)).name == "none")
        #expect(machine.nextAlarm == self.start + .seconds(400))
        #expect(machine.alarm(now: self.start + .seconds(400)).name == "stopRunning")
        #expect(machine.stop == .statementTooLong(.seconds(200)))
        #expect(machine.nextAlarm == nil)
    }

    @Test("a statement in autocommit mode may hold the write lock only as long as a transaction")
    func writingStatement() {
        var machine = Machine(
            limits: Machine.Limits(
                statementDuration: .seconds(900), transactionDuration: .seconds(10), transactionIdle: .seconds(60),
                pause: .seconds(300)))
        for place in [SlicePlace.pool(.query), .lane] {
            _ = machine.run(1, timeout: nil, now: self.start)
            _ = machine.beginSlice()
            _ = machine.move(to: place, now: self.start)
            _ = machine.beginSlice()
            let action = machine.alarm(now: self.start + .seconds(10)).name
            #expect(action == (place == .lane ? "stopRunning" : "none"))
            #expect(machine.stop == (place == .lane ? .transactionTooLong(.seconds(10)) : nil))
            machine.finish()
            _ = machine.delivered(now: self.start, isInTransaction: false)
        }
    }

    @Test("the wait for the write lock does not count toward the maximum duration of a transaction")
    func waitForWriteLock() {
        var machine = Machine(
            limits: Machine.Limits(
                statementDuration: .seconds(900), transactionDuration: .seconds(10), transactionIdle: .seconds(60),
                pause: .seconds(300)))
        _ = machine.run(1, timeout: nil, now: self.start)
        _ = machine.beginSlice()
        #expect(machine.waitForWriteLock(1) == true)
        #expect(machine.writeLockGranted(1, now: self.start + .seconds(20)).name == "schedule")
        _ = machine.beginSlice()
        #expect(machine.alarm(now: self.start + .seconds(20)).name == "none")
        #expect(machine.alarm(now: self.start + .seconds(30)).name == "stopRunning")
    }

    @Test("limits of an operation that has ended do not stop the next one")
    func endedOperation() {
        var machine = self.running(timeout: .seconds(2))
        machine.finish()
        _ = machine.run(2, timeout: nil, now: self.start)
        #expect(machine.alarm(now: self.start + .seconds(2)).name == "none")
        #expect(machine.delivered(now: self.start, isInTransaction: false)?.name == "begin 2")
        #expect(machine.stop == nil)
        // If the first operation ends the transaction, the second one does not need the discarded overlay. Otherwise,
        // the second one stops.
        for isInTransaction in [false, true] {
            machine = self.inTransaction()
            _ = machine.run(1, timeout: nil, now: self.start)
            _ = machine.beginSlice()
            machine.finish()
            _ = machine.run(2, timeout: nil, now: self.start)
            #expect(
                machine.abortTransaction(because: .overlayLost(.leadershipLost), includingAutocommit: false).name
                    == "none")
            #expect(machine.delivered(now: self.start, isInTransaction: isInTransaction)?.name == "begin 2")
            #expect(machine.stop == (isInTransaction ? .overlayLost(.leadershipLost) : nil))
        }
    }

    @Test("a paused result times out, and sooner if its session holds the write lock")
    func pauses() {
        var reading = self.running()
        _ = reading.pause(now: self.start, holdsWriteLock: false)
        #expect(reading.nextAlarm == self.start + .seconds(300))
        #expect(reading.alarm(now: self.start + .seconds(300)).name == "schedule")
        var writing = self.running()
        _ = writing.pause(now: self.start, holdsWriteLock: true)
        #expect(writing.nextAlarm == self.start + .seconds(60))
        #expect(writing.alarm(now: self.start + .seconds(60)).name == "schedule")
        #expect(writing.stop == .resultNotRead(.seconds(60)))
    }

    @Test("closing ends the current operation and rejects new ones")
    func close() {
        var idle = self.machine()
        #expect(idle.close().name == "schedule")
        #expect(idle.close().name == "none")
        #expect(idle.beginSlice()?.name == "close")
        idle.closed()
        #expect(idle.isClosed)
        #expect(idle.run(1, timeout: nil, now: self.start).name == "reject closing")
        var running = self.running()
        #expect(running.close().name == "stopRunning")
        running.finish()
        #expect(running.delivered(now: self.start, isInTransaction: true)?.name == "close")
        #expect(running.nextAlarm == nil)
        var delivering = self.running()
        delivering.finish()
        _ = delivering.run(2, timeout: nil, now: self.start)
        #expect(delivering.close().name == "none")
        #expect(delivering.delivered(now: self.start, isInTransaction: false)?.name == "begin 2")
        #expect(delivering.stop == .closing)
        delivering.finish()
        #expect(delivering.delivered(now: self.start, isInTransaction: false)?.name == "close")
        var inTransaction = self.inTransaction()
        #expect(inTransaction.close().name == "schedule")
        #expect(inTransaction.nextAlarm == nil)
    }

    @Test("the maximum duration does not apply to a transaction that waits for its commit")
    func commitAfterMaximumDuration() {
        var machine = self.inTransaction()
        _ = machine.run(2, timeout: nil, now: self.start)
        _ = machine.beginSlice()
        let ticket = machine.awaitCommit(isDone: true)
        #expect(ticket != nil)
        #expect(machine.nextAlarm == nil)
        #expect(machine.alarm(now: self.start + .seconds(700)).name == "none")
        #expect(machine.stop == nil)
    }

    @Test("a finished operation waits for its commit after an interrupt, but not after a timeout")
    func stopBeforeCommit() {
        var machine = self.running(timeout: .seconds(1))
        _ = machine.alarm(now: self.start + .seconds(2))
        #expect(machine.awaitCommit(isDone: true) == nil)
        machine = self.running(timeout: .seconds(1))
        _ = machine.interrupt()
        #expect(machine.awaitCommit(isDone: false) == nil)
        #expect(machine.awaitCommit(isDone: true) != nil)
        #expect(machine.nextAlarm == self.start + .seconds(1))
    }

    @Test("BEGIN alone opens no snapshot")
    func beginOpensNoSnapshot() {
        var machine = self.inTransaction()
        #expect(machine.snapshotStart == nil)
        _ = machine.run(2, timeout: nil, now: self.start + .seconds(1))
        _ = machine.beginSlice()
        #expect(machine.snapshotStart == self.start + .seconds(1))
        machine.finish()
        _ = machine.delivered(now: self.start, isInTransaction: true, hasSnapshot: true)
        #expect(machine.snapshotStart == self.start)
        _ = machine.run(3, timeout: nil, now: self.start + .seconds(2))
        _ = machine.beginSlice()
        machine.finish()
        _ = machine.delivered(now: self.start, isInTransaction: false)
        #expect(machine.snapshotStart == nil)
    }
}

extension SessionStateMachine.Action {
    var name: String {
        switch self {
        case .none: "none"
        case .run(let slice): "run \(slice.name)"
        case .schedule: "schedule"
        case .wakeLane: "wakeLane"
        case .stopRunning: "stopRunning"
        case .fail(let operation, _): "fail \(operation)"
        case .reject(_, let reason): "reject \(reason)"
        }
    }
}

extension SessionStateMachine.Slice {
    var name: String {
        switch self {
        case .begin(let operation): "begin \(operation)"
        case .proceed: "proceed"
        case .release: "release"
        case .rollBack: "rollBack"
        case .close: "close"
        }
    }
}
