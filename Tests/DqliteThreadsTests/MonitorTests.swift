import DqliteThreads
import TestTraits
import Testing

@Suite(.exclusive, .realTime("threads that race")) struct MonitorTests {
    @Test func changeWakesWaitingThreads() {
        let baton = Monitor(0)
        // Each thread waits until the value is `turn`, and then increments the value for the next thread.
        for turn in 1...8 {
            let isStarted = startThread {
                baton.update { value -> Void? in
                    guard value == turn else { return nil }
                    value += 1
                    return ()
                }
            }
            #expect(isStarted)
        }
        baton.withLock { $0 = 1 }
        baton.wake()
        #expect(baton.wait(atMost: .seconds(30)) { $0 == 9 ? $0 : nil } == 9)
    }

    @Test func waitEndsAfterTimeout() {
        let start = ContinuousClock.now
        #expect(Monitor(false).wait(atMost: .milliseconds(20)) { $0 ? () : nil } == nil)
        #expect(.now - start >= .milliseconds(20))
        let condition = Condition()
        #expect(!condition.withLock { condition.wait(atMost: .zero) })
    }

    @Test func lockExcludesOtherThreads() {
        let state = Monitor((count: 0, running: 4))
        for _ in 0..<4 {
            let isStarted = startThread {
                for _ in 0..<10_000 { state.withLock { $0.count += 1 } }
                state.withLock { $0.running -= 1 }
                state.wake()
            }
            #expect(isStarted)
        }
        #expect(state.wait { $0.running == 0 ? $0.count : nil } == 40_000)
    }
}
