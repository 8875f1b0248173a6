import Foundation
import TestTraits
import Testing

/// Checks that each thing is done in one way.
@Suite(.exclusive) struct OneWayTests {
    struct Ban: Sendable, CustomTestStringConvertible {
        /// A regular expression for code without its comments.
        var pattern: String
        /// Code that the pattern must find.
        var example: String
        var folders = OneWayTests.node
        /// The names of the files that may match. Each of them must.
        var allowed: Set<String> = []
        var replacement: String

        var testDescription: String { self.example }
    }

    static let node = ["Sources/DqliteNode", "Sources/Dqlite"]

    static let bans = [
        Ban(
            pattern: #"\bTask(<[^>]*>)?(\.detached|\.immediate|\.init)?\s*(\([^)]*\)\s*\{|\(operation:|\{)"#,
            example: "Task { await work() }", replacement: "a task group, a Duty, or TaskOwner.start"),
        Ban(
            pattern: #"addTask \{\s*(_ = )?try\? await[^\n]*\}"#, example: "group.addTask { try? await work() }",
            replacement: "a Duty, which logs why it has ended"),
        // The thread of the log output belongs to the process, which waits for it in `atexit`.
        Ban(
            pattern: #"\b(startThread|pthread_create|Thread\(|Thread\.detach|DispatchQueue)"#,
            example: "startThread { work() }", allowed: ["DqliteLogOutput.swift"], replacement: "ThreadOwner.start"),
        Ban(
            pattern: #"(?i)(pause|delay|backoff)\w*\s*(\*=|\* 2\b)"#, example: "pause = min(pause * 2, limit)",
            replacement: "Backoff"),
        // These files sleep for a timeout, between the rounds of a duty, or for something that is not published.
        Ban(
            pattern: #"\bTask\.sleep|\bu?sleep\(\d"#, example: "while !isDone { try await Task.sleep(for: pause) }",
            allowed: [
                "Backoff.swift", "Watchers.swift", "DqliteDatabase.swift",
                "BackupSchedule.swift", "DqliteNode+Figures.swift", "Enrollment.swift", "Enrollment+Removal.swift",
                "MemberChanges.swift", "MemberChanges+Watch.swift", "VersionRaiser.swift", "ReplicaWatch.swift",
                "FileScan.swift", "NodeSecurity.swift", "Uploads.swift", "Concerns.swift",
            ], replacement: "wait(until:atMost:) on the MemberState, or Backoff.retry"),
        Ban(
            pattern: #"\.confirmFreshness\(|cluster\.confirm\("#, example: "cluster.confirm(demand) { _ in }",
            allowed: ["Caller.swift", "ClientSession.swift", "LocalResponse.swift", "NodeState.swift"],
            replacement: "Cluster.waitUntilCurrent, except on the path of a request"),
        Ban(
            pattern: #"writeDqliteRequest|writeEnvelope\(\s*Request\b|\.plainDialing\b"#,
            example: "bytes.writeEnvelope(Request())", allowed: ["PeerClient.swift"], replacement: "PeerClient"),
        Ban(
            pattern:
                #"(\.message|[eE]rror\.description|error\)")\??( [=!]= |\.(contains|has\w+fix|starts)\()"#,
            example: #"error.message.contains("not leader")"#, allowed: [], replacement: "a typed cause"),
        Ban(
            pattern: #""/\*"|"\*/"|ascii: "`""#, example: #"sql.hasPrefix("/*")"#,
            folders: ["Sources", "Generator/QueryGeneration"], replacement: "SQLTokens"),
        Ban(
            pattern:
                #"(?<![\w.]|func )(f(data)?sync|p(read|write)v?|flock|(rename|unlink|open)at|rename|unlink"#
                + #"|(open|mk|rm)dir|mkstemps?|ftruncate|[fl]?stat(vfs)?|realpath|access|f?chmod|fopen)"#
                + #"\(|\bO_(RD|WR)|F_FULLFSYNC"#,
            example: "fsync(descriptor)", folders: ["Sources"],
            allowed: ["DiskSpace.swift", "Files.swift", "FileStatus.swift", "OpenFile.swift"],
            replacement: "DqliteFiles"),
        Ban(
            pattern: "withUnsafeTransportIfAvailable", example: "pipeline.withUnsafeTransportIfAvailable(of: type)",
            allowed: ["Channel+Node.swift"], replacement: "Channel.withDescriptor"),
    ]

    @Test(arguments: bans) func codeUsesTheReplacement(_ ban: Ban) throws {
        let pattern = try NSRegularExpression(pattern: ban.pattern)
        func match(in code: String) -> Substring? {
            let found = pattern.firstMatch(in: code, range: NSRange(code.startIndex..., in: code))
            return found.flatMap { Range($0.range, in: code) }.map { code[$0] }
        }
        #expect(match(in: ban.example) != nil, "the pattern does not find its example")
        var unused = ban.allowed
        for file in try ban.folders.flatMap({ try Repository.swiftFiles(under: $0) }) {
            let code = try Repository.code(of: file)
            guard let found = match(in: code), unused.remove(URL(filePath: file).lastPathComponent) == nil else {
                continue
            }
            Issue.record("\(file) contains \"\(found)\"; use \(ban.replacement)")
        }
        #expect(unused.isEmpty, "these files no longer need their exception")
    }
}
