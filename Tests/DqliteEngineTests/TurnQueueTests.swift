import DequeModule
import DqliteRaft
import TestTraits
import Testing

@testable import DqliteEngine

/// The order of the queue for the write lock during a turn (rule 86).
@Suite(.exclusive) struct TurnQueueTests {
    private final class Socket {}

    private let own = Socket()
    private let other = Socket()
    private let start = Instant(.zero)

    /// Session 0 holds the lock. The others wait with these sockets, and use their numbers as tickets if they have one.
    private func queue(_ waiters: [(socket: Socket, hasTicket: Bool)]) -> WriterQueue {
        var queue = WriterQueue()
        for (number, waiter) in zip(UInt64(0)..., [(self.own, true)] + waiters) {
            let origin = WriterQueue.Origin(connection: ObjectIdentifier(waiter.0), ticket: waiter.1 ? number : nil)
            _ = queue.request(number, now: self.start, timeout: .seconds(5), from: origin)
        }
        return queue
    }

    private func order(_ queue: WriterQueue) -> [UInt64] { queue.waiters.map(\.owner) }

    @Test func turnPassesOthersButNoWriteOfItsOwnClient() {
        var queue = self.queue([(other, true), (own, true), (other, false), (own, true), (own, false), (own, true)])
        #expect(queue.beginTurn(of: 0, on: ObjectIdentifier(self.own), now: self.start)?.tickets == [2, 4])
        #expect(self.order(queue) == [2, 4, 1, 3, 5, 6])
        // A turn admits only those that were waiting at its start.
        _ = queue.leave(0, now: self.start)
        #expect(queue.beginTurn(of: 2, on: ObjectIdentifier(self.own), now: self.start) == nil)
        queue.endTurn(of: 2)
        #expect(self.order(queue) == [1, 3, 4, 5, 6])
    }

    @Test func restOfATurnBeginsTheNextOneAndKeepsItsDeadline() {
        var queue = self.queue([(own, true), (other, false), (own, true)])
        let late = self.start + .milliseconds(4900)
        #expect(queue.beginTurn(of: 0, on: ObjectIdentifier(self.own), now: late)?.tickets == [1, 3])
        queue.endTurn(of: 0)
        _ = queue.leave(0, now: late)
        #expect(queue.beginTurn(of: 1, on: ObjectIdentifier(self.own), now: late)?.tickets == [3])
        queue.endTurn(of: 1)
        #expect(queue.expire(now: self.start + .seconds(5)).map(\.waiter.owner) == [2, 3])
    }

    @Test func overloadEndsOnceForALongTurnAndReturnsIfItIsReal() {
        var (queue, now) = (WriterQueue(), self.start)
        var next: UInt64 = 0
        func overload() -> [UInt64]? {
            queue.refused = []
            // Ten requests arrive for each one that ends.
            for _ in 0..<200 where queue.refused.isEmpty {
                for _ in 0..<10 {
                    next += 1
                    let origin = WriterQueue.Origin(connection: ObjectIdentifier(self.own), ticket: next)
                    _ = queue.request(next, now: now, timeout: .seconds(5), from: origin)
                }
                now = now + .milliseconds(50)
                _ = queue.expire(now: now)
                _ = queue.leave(queue.holder!.owner, now: now)
            }
            #expect(!queue.refused.isEmpty)
            defer { queue.endTurn(of: queue.holder!.owner) }
            return queue.beginTurn(of: queue.holder!.owner, on: ObjectIdentifier(self.own), now: now)?.tickets
        }
        #expect(overload()?.isEmpty == false)
        #expect(overload()?.isEmpty == true)
    }

    @Test func nextStatementOfAScriptWaitsForTheEndOfATurn() {
        var queue = self.queue([(other, false), (own, true), (own, true)])
        _ = queue.beginTurn(of: 0, on: ObjectIdentifier(self.own), now: self.start)
        _ = queue.request(9, now: self.start, timeout: .seconds(5), earlierGrants: 1)
        #expect(self.order(queue) == [2, 3, 9, 1])
        queue.endTurn(of: 0)
        #expect(self.order(queue) == [9, 1, 2, 3])
        // If it is there first, no turn passes it.
        queue = self.queue([(own, true)])
        _ = queue.request(9, now: self.start, timeout: .seconds(5), earlierGrants: 1)
        #expect(queue.beginTurn(of: 0, on: ObjectIdentifier(self.own), now: self.start)?.tickets == [])
    }

    @Test func nobodyPassesOthersInAnOverload() {
        var (queue, now) = (WriterQueue(), self.start)
        var (next, turns): (UInt64, [[UInt64]]) = (0, [])
        // Two requests arrive for each one that ends, until the queue refuses some.
        while queue.refused.isEmpty {
            for socket in [self.own, self.other] {
                next += 1
                let origin = WriterQueue.Origin(connection: ObjectIdentifier(socket), ticket: next)
                _ = queue.request(next, now: now, timeout: .seconds(5), from: origin)
            }
            now = now + .milliseconds(50)
            _ = queue.expire(now: now)
            _ = queue.leave(queue.holder!.owner, now: now)
        }
        for socket in [self.own, self.other] {
            turns.append(queue.beginTurn(of: queue.holder!.owner, on: ObjectIdentifier(socket), now: now)!.tickets)
        }
        #expect(queue.waiters.count > 2 && turns == [[], []])
    }
}
