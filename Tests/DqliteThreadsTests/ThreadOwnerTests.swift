import DqliteThreads
import TestTraits
import Testing

@Suite(.exclusive) struct ThreadOwnerTests {
    @Test func joinWaitsForThreadsAndRejectsOthers() {
        let threads = ThreadOwner()
        let state = Monitor((mayEnd: false, ended: 0))
        for _ in 0..<8 {
            let hasBegun = threads.start {
                state.wait { $0.mayEnd ? () : nil }
                state.withLock { $0.ended += 1 }
            }
            #expect(hasBegun)
        }
        threads.join {
            let hasBegun = threads.start {}
            #expect(!hasBegun)
            state.update { $0.mayEnd = true }
        }
        #expect(state.withLock { $0.ended } == 8)
    }
}
