import DqliteThreads
import TestSupport
import TestTraits
import Testing

@testable import DqliteNode

@Suite(.exclusive, .timeLimit(.minutes(2))) struct LogOutputTests {
    private enum Fault: CaseIterable { case stalls, fails }

    /// The reader misses ten times as much as the queue holds, and does so ten times.
    @Test(arguments: Fault.allCases) private func eachLineIsWrittenOrCounted(fault: Fault) async {
        await onOwnThread {
            let reader = Monitor((works: false, lines: [String]()))
            let output = DqliteLogOutput(limit: 100) { line in
                reader.wait { reader in
                    if reader.works { reader.lines.append(line) }
                    return reader.works || fault == .fails ? reader.works : nil
                }
            }
            for _ in 0..<10 {
                reader.withLock { $0 = (false, []) }
                let lines = (1000..<1200).map { "\($0)\n" }
                for line in lines { output.write(line) }
                output.flush(atMost: fault == .stalls ? .milliseconds(1) : .seconds(60))
                reader.withLock { $0.works = true }
                reader.wake()
                output.flush(atMost: .seconds(60))
                output.write("later\n")
                output.flush(atMost: .seconds(60))
                let written = reader.withLock { $0.lines }
                let counts = written.compactMap { $0.firstMatch(of: /dqlite.lines=(\d+) .*Dropped log lines/)?.1 }
                let kept = fault == .stalls ? 20 : 0
                #expect(written.filter { $0.count < 10 } == lines.prefix(kept) + ["later\n"])
                #expect(counts.compactMap { Int($0) }.reduce(0, +) == 200 - kept)
            }
        }
    }
}
