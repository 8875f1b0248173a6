import DqliteRaft
import Foundation
import TestSupport
import TestTraits
import Testing

@testable import DqliteLog

@Suite(.exclusive, .realTime("a real disk")) struct KilledProcessTests {
    /// A process is killed repeatedly while it appends entries.
    @Test func killedProcessLosesNoReportedEntry() throws {
        let program = BuiltProgram.url("log-appender")
        try LogTests.withDirectory { path in
            var reported: UInt64 = 0
            var random = SeededRandom(seed: 11)
            for _ in 0..<6 {
                let process = Process()
                process.executableURL = program
                process.arguments = [path + "/log"]
                let output = Pipe()
                process.standardOutput = output
                try process.run()
                // The process prints a line when an entry is durable. Kill it after a random number of lines.
                let lines = Int.random(in: 1...200, using: &random)
                var text: [UInt8] = []
                while text.count(where: { $0 == 10 }) < lines {
                    let data = output.fileHandleForReading.availableData
                    guard !data.isEmpty else { break }
                    text += data
                }
                kill(process.processIdentifier, SIGKILL)
                process.waitUntilExit()
                text += try output.fileHandleForReading.readToEnd() ?? Data()
                let whole = text.prefix(through: try #require(text.lastIndex(of: 10)))
                reported = try #require(UInt64(String(decoding: whole.split(separator: 10).last!, as: UTF8.self)))
                let log = try Log(directory: path + "/log", configuration: LogTests.configuration())
                #expect(log.status.lastIndex >= LogIndex(reported))
                for index in UInt64(1)...log.status.lastIndex.rawValue where index % 16 == 0 {
                    let entry = try log.entries(in: LogIndex(index)...LogIndex(index))[0]
                    #expect(
                        entry.data == [UInt8](repeating: UInt8(truncatingIfNeeded: index), count: Int(index % 5000)))
                }
                log.close()
            }
        }
    }
}
