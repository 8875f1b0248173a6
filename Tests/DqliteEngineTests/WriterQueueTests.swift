import DqliteRaft
import TestTraits
import Testing

@testable import DqliteEngine

@Suite("Writer queue", .exclusive)
struct WriterQueueTests {
    let start = Instant.now

    @Test("owners get the write lock in the order of their requests")
    func order() {
        var queue = WriterQueue()
        #expect(queue.request(1, now: self.start, timeout: .seconds(5)) == .granted)
        #expect(queue.request(1, now: self.start, timeout: .seconds(5)) == .granted)
        #expect(queue.request(2, now: self.start, timeout: .seconds(5)) == .waits(1))
        #expect(queue.request(3, now: self.start + .seconds(1), timeout: .seconds(1)) == .waits(2))
        #expect(queue.nextDeadline == self.start + .seconds(2))
        #expect(queue.leave(9, now: self.start) == nil)
        #expect(queue.leave(1, now: self.start)?.owner == 2)
        #expect(queue.holder?.owner == 2)
        #expect(queue.leave(2, now: self.start)?.ticket == 2)
        #expect(queue.leave(3, now: self.start) == nil)
        #expect(queue.holder == nil)
        #expect(queue.nextDeadline == nil)
    }

    @Test("an owner that stops waiting is skipped")
    func skippedOwner() {
        var queue = WriterQueue()
        for owner in 1...4 { _ = queue.request(UInt64(owner), now: self.start, timeout: .seconds(5)) }
        #expect(queue.leave(3, now: self.start) == nil)
        #expect(queue.leave(1, now: self.start)?.owner == 2)
        #expect(queue.leave(2, now: self.start)?.owner == 4)
    }

    @Test("a timeout reports how long the waiter waited and how long the lock was held, and others keep their order")
    func timeouts() {
        var queue = WriterQueue()
        _ = queue.request(1, now: self.start, timeout: .seconds(5))
        _ = queue.request(2, now: self.start + .seconds(1), timeout: .seconds(5))
        _ = queue.request(3, now: self.start + .seconds(1), timeout: .seconds(2))
        _ = queue.request(4, now: self.start + .seconds(2), timeout: .seconds(5))
        #expect(queue.expire(now: self.start + .milliseconds(2999)) == [])
        let expired = queue.expire(now: self.start + .seconds(3))
        #expect(expired.map(\.waiter.owner) == [3])
        #expect(expired.first?.waited == .seconds(2))
        #expect(expired.first?.held == .seconds(3))
        #expect(queue.leave(1, now: self.start + .seconds(4))?.owner == 2)
        #expect(queue.expire(now: self.start + .seconds(7)).first?.held == .seconds(3))
        #expect(queue.leave(2, now: self.start) == nil)
    }
}
