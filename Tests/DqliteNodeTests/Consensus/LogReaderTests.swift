import DqliteLog
import DqliteRaft
import TestSupport
import TestTraits
import Testing

@testable import DqliteNode

@Suite(.exclusive, .blocking) struct LogReaderTests {
    /// A lagging member gets one such read for each round trip.
    @Test(arguments: [100, 20_000, 150_000])
    func readsAsManyEntriesAsFit(largestEntry: Int) throws {
        try withTemporaryDirectory { directory in
            var configuration = LogConfiguration()
            (configuration.segmentSize, configuration.recentEntriesSize) = (256 << 10, 3 * largestEntry)
            let log = try Log(directory: directory + "/log", configuration: configuration)
            defer { log.close() }
            var random = SeededRandom(seed: UInt64(largestEntry))
            let entries = (UInt8(1)...60).map { number in
                let data = [UInt8](repeating: number, count: random.below(largestEntry / 8) * 8)
                return Entry(index: LogIndex(UInt64(number)), term: Term(1), data: data)
            }
            try log.save(HardState(term: Term(1)))
            for entry in entries { try log.appendAndWait([entry]) }

            for _ in 0..<100 {
                let first = random.below(entries.count)
                var expected = entries[first...].prefix(random.below(entries.count))
                let range = entries[first].index..<LogIndex(UInt64(expected.endIndex + 1))
                let limit = random.pick([0, 1, 10, 30]) * random.below(largestEntry)
                while expected.count > 1, expected.map(\.size).reduce(0, +) > limit { expected.removeLast() }
                let found = LogReader(log: log).entries(in: range, maximumSize: limit)
                try #require(found.map(\.index) == expected.map(\.index), "\(range) with \(limit) bytes")
                #expect(found.map(\.data) == expected.map(\.data))
            }
        }
    }
}
