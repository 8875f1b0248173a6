import DqliteRaft
import Foundation
import TestSupport
import TestTraits
import Testing

@testable import DqliteLog

@Suite(.exclusive) struct LogGrowthTests {
    /// Each tenant fills a segment, and the log keeps the entries of the last two.
    @Test func tenantsThatComeAndGoLeaveNothingBehind() throws {
        try LogTests.withDirectory { path in
            let log = try Log(directory: path + "/log", configuration: LogTests.configuration())
            try log.save(HardState(term: Term(1)))
            for tenant in UInt64(1)...50 {
                let entry = Entry(index: LogIndex(tenant), term: Term(1), data: [UInt8](repeating: 1, count: 130 << 10))
                try LogTests.append([entry], to: log)
                try log.endCheckpoint(of: "tenant-\(tenant)", at: entry.index, needsFile: false)
                log.deletedDatabase("tenant-\(tenant)")
                _ = log.truncateHead(LogRetention(checkpoints: LogIndex(max(tenant, 2) - 2)))
                #expect(log.status.checkpoints.count <= 5)
            }
            log.close()
            let names = try FileManager.default.contentsOfDirectory(atPath: path + "/log")
            #expect(names.count { $0.hasPrefix("segment-") } <= 3)
        }
    }

    @Test func cacheAndMapStaySmallWhileEntriesAreInFlight() {
        var (recent, map) = (RecentEntries(limit: 100 * 64), EntryMap(previousIndex: .zero, previousTerm: .zero))
        for index in UInt64(1)...2000 {
            let entries = [Entry(index: LogIndex(index), term: Term(index), data: [])]
            recent.append(entries)
            recent.trim(durable: LogIndex(index - 1))
            map.append(entries, segment: index, offset: 0)
            map.truncateHead(before: max(index, 100) - 100)
        }
        #expect(largestCollection(in: recent) <= 201 && largestCollection(in: map) <= 101)
    }
}
