import DqliteThreads
import NIOCore
import TestTraits
import Testing

@Suite(.exclusive, .timeLimit(.minutes(2)), .blocking)
struct BlockingTraitTests {
    @Test func otherTasksRunWhileTestsBlockAThreadOfEachProcessor() async {
        let state = Monitor((blocked: 0, hasRun: false))
        await withTaskGroup(of: Bool.self) { group in
            for _ in 0..<System.coreCount {
                group.addTask {
                    let isLast = state.withLock { state in
                        state.blocked += 1
                        return state.blocked == System.coreCount
                    }
                    // Like the node of another test, this task does not inherit the threads.
                    if isLast {
                        Task.detached {
                            state.withLock { $0.hasRun = true }
                            state.wake()
                        }
                    }
                    return state.wait(atMost: .seconds(60)) { $0.hasRun ? true : nil } ?? false
                }
            }
            for await hasRun in group { #expect(hasRun) }
        }
    }
}
