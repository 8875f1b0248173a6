import Foundation
import TestTraits
import Testing

/// Checks that the client does each thing in one way.
@Suite(.exclusive) struct ClientRulesTests {
    /// Code that only some files may contain.
    struct Ban: CustomTestStringConvertible {
        var pattern: String
        /// A line that the pattern must match, so that a wrong pattern cannot pass.
        var example: String
        var allowed: Set<String> = []
        var replacement: String
        var testDescription: String { self.example }
    }

    static let bans = [
        Ban(
            pattern: #"\.with(Value|Span)\("#, example: "Self.$depth.withValue(1) {",
            allowed: ["TaskLocal+Isolation.swift"], replacement: "call TaskLocal.bind, which keeps the caller's actor"),
        Ban(
            pattern: #"\b(isAbout[A-Z]\w*|isTemporary|isResolvable|isPassing|canBeRetried)\b|\.mayPass\b"#,
            example: "if error.isTemporary {", allowed: ["DqliteError+Reaction.swift"],
            replacement: "ask DqliteError.reaction(of:), and add a Caller if none fits"),
        Ban(
            pattern: #"FailureCode\.(abort|busy|full|cannotOpen)\b"#, example: "code == FailureCode.full",
            // The others create an error, and tell whether SQLite has ended a transaction.
            allowed: [
                "DqliteError+Reaction.swift", "FailureResponse+Error.swift", "MissingFields.swift",
                "TransactionState.swift",
            ],
            replacement: "ask DqliteError.reaction(of:)"),
        Ban(
            pattern: #"\.lease\("#, example: "try await leader.lease(",
            // The callers of `nearFirst` try their member once.
            allowed: [
                "Attempts.swift", "DqliteClient+LocalReads.swift", "DqliteClient+Optimistic.swift",
                "DqliteClient+ReadClosures.swift",
            ],
            replacement: "call DqliteClient.retry or retryInSession instead of writing another loop"),
        Ban(
            pattern: #"[bB]ackoff\w*\??\.next\w*\("#, example: "backoff.next(using: &random)",
            // The search and background work are no calls, and have no deadline.
            allowed: [
                "Attempts.swift", "JobRunner.swift", "JobSchedule.swift", "LeaderSearch.swift", "WorkerRun.swift",
            ],
            replacement: "call Attempts.pause from DqliteClient.retry"),
        Ban(
            pattern: #"(?i)(message|(?<!kindOf)problem|reason|description)[?!)]*"#
                + #"(\.(hasPrefix|hasSuffix|contains|starts|firstRange|range)\b| [=!]= (?!nil\b)[\w"])"#
                + #"|\.(hasPrefix|hasSuffix|contains)\("[a-z]+ [a-z]"#,
            example: #"error.message?.hasPrefix("no")"#, allowed: ["MissingFields.swift", "NodeMessages.swift"],
            replacement: "compare DqliteError.code or the reason of its server, and add a FailureReason if none fits"),
        Ban(
            pattern: #"\bTask(<.*>)?(\.detached|\.immediate| ?\{|\()"#, example: "Task { await run() }",
            // Each of these has one task that must outlast a cancellation, and waits for it.
            allowed: ["DqliteConnection+Import.swift", "WorkerRun.swift"],
            replacement: "add a child to a task group, such as that of DqliteClient.run()"),
    ]

    /// Returns the lines of all files of the client, without their indentation.
    private func sources() throws -> [(path: String, name: String, lines: [String])] {
        let files = try Repository.swiftFiles(under: "Sources/DqliteClient")
        try #require(!files.isEmpty)
        return try files.map { file in
            let lines = try Repository.text(of: file).components(separatedBy: "\n")
            return (file, URL(filePath: file).lastPathComponent, lines.map { String($0.drop { $0 == " " }) })
        }
    }

    @Test(arguments: Self.bans) func bannedCodeIsOnlyInItsOwnFiles(_ ban: Ban) throws {
        let pattern = try NSRegularExpression(pattern: ban.pattern)
        func matches(_ line: String) -> Bool {
            pattern.firstMatch(in: line, range: NSRange(location: 0, length: line.utf16.count)) != nil
        }
        #expect(matches(ban.example))
        for (path, name, lines) in try self.sources() where !ban.allowed.contains(name) {
            for (index, line) in lines.enumerated() where !line.hasPrefix("//") && matches(line) {
                Issue.record("\(path):\(index + 1): \(ban.replacement)")
            }
        }
    }

    @Test func unstructuredTasksHaveAnOwnerThatWaits() throws {
        for (path, _, lines) in try self.sources() {
            for (index, line) in lines.enumerated() where line.contains(" Task {") || line.hasPrefix("Task {") {
                let waits = line.contains("await Task {") || lines[index...].prefix(8).contains("await task.value")
                #expect(waits, "\(path):\(index + 1): wait for the task, or add a child to a task group")
            }
        }
    }

    @Test func droppedErrorsHaveAReason() throws {
        for (path, _, lines) in try self.sources() {
            for (index, line) in lines.enumerated() where line.contains("try? await") {
                #expect(
                    line.contains("// ") || lines[index - 1].hasPrefix("//"),
                    "\(path):\(index + 1): catch and log the error, or say in a comment why it does not matter")
            }
        }
    }

    @Test func callOptionsHaveNoInternalFields() throws {
        let lines = try Repository.text(of: "Sources/DqliteClient/Connection/DqliteCallOptions.swift")
            .components(separatedBy: "\n").drop { !$0.hasPrefix("public struct") }.prefix { $0 != "}" }
        let fields = lines.filter { ($0.hasPrefix("    var ") || $0.hasPrefix("    let ")) && !$0.contains("{") }
        #expect(fields == ["    var context = CallContext()"], "add the field to CallContext")
    }
}
