import Foundation
import TestTraits
import Testing

@Suite(.realTime("Python")) struct TestSelectionTests {
    /// `FormerClusterTests` uses the suite `LostDataTests`, whose attribute has arguments.
    @Test func filterKeepsTheSuitesThatItsTestsUse() throws {
        let (process, pipe) = (Process(), Pipe())
        process.executableURL = URL(filePath: Repository.root + "/scripts/select-tests")
        (process.arguments, process.standardOutput) = (["--filter", "FormerClusterTests"], pipe)
        try process.run()
        let omitted = String(decoding: pipe.fileHandleForReading.readDataToEndOfFile(), as: UTF8.self)
        process.waitUntilExit()
        #expect(omitted.contains("/DutyTests.swift"))
        #expect(!omitted.contains("/LostDataTests.swift"))
    }
}
