import NIOCore
import Synchronization
import TestTraits
import Testing

@testable import DqliteNode

@Suite(.exclusive) struct DumpPermitsTests {
    @Test func newDumpReplacesTheOneWhoseClientStoppedReadingFirst() throws {
        let start = NIODeadline.now()
        let ended = Mutex<[Int]>([])
        let permits = DumpPermits(count: 3)
        var dumps = try (0..<3).map { _ in try #require(permits.take(now: start)) }
        #expect(permits.take(now: start + .hours(1)) == nil)
        for (number, second) in [(2, 0), (1, 1), (0, 2)] {
            dumps[number].beginWait(now: start + .seconds(Int64(second))) { ended.withLock { $0.append(number) } }
        }
        #expect(permits.take(now: start + .milliseconds(900)) == nil)
        dumps[2].endWait()
        #expect(permits.take(now: start + .milliseconds(1900)) == nil)
        let next = try #require(permits.take(now: start + .seconds(2)))
        #expect(ended.withLock { $0 } == [1])
        // The replaced dump has already given its permit to the new one.
        dumps.remove(at: 1)
        #expect(permits.take(now: start + .seconds(2)) == nil)
        dumps.removeAll()
        #expect(permits.take(now: start + .seconds(2)) != nil)
        withExtendedLifetime(next) {}
    }
}
