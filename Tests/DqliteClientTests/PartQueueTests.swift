import NIOCore
import TestSupport
import TestTraits
import Testing

@testable import DqliteClient

@Suite(.exclusive) struct PartQueueTests {
    /// The reader takes parts at random times, also while a batch is being written.
    @Test(arguments: 0..<10 as Range<UInt64>) func partsKeepTheirOrder(seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        var queue = PartQueue()
        var batch: PartQueue.Batch?
        var (count, fromFile, read) = (0, 0, [Int]())
        func take() throws -> Bool {
            var bodies: [ByteBuffer] = []
            if let part = queue.takeSpooled() {
                bodies = [try #require(part.file.read(part.range))]
                fromFile += 1
            } else {
                bodies = queue.takeAll().map(\.body)
            }
            read += bodies.compactMap { $0.getInteger(at: $0.readerIndex, as: Int.self) }
            return !bodies.isEmpty
        }
        for _ in 0..<2000 {
            switch random.below(8) {
            case 0, 1: _ = try take()
            case 2: batch = batch ?? queue.beginGroup()
            case 3: if let written = try batch.take()?.write() { queue.finish(written) }
            case _ where !queue.isFull:
                queue.append(ResultPart(body: ByteBuffer(integer: count), wireSize: PartQueue.maximumMemory / 2))
                count += 1
            default: break
            }
        }
        while try take() {}
        #expect(read == Array(0..<count) && fromFile > 10)
    }
}
