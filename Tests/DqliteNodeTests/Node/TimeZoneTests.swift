import Dqlite
import Foundation
import Logging
import NodeProcess
import TestSupport
import TestTraits
import Testing

/// An instance in another time zone than its leader has the leader's results, and runs no closure twice (rule 86).
@Suite(.exclusive, .timeLimit(.minutes(3)), .serialized)
struct TimeZoneTests {
    /// - Parameter zone: The leader's time zone, or `nil` for that of this process. No machine is 9:17 ahead of UTC.
    @Test(arguments: [nil, "XXX-9:17"]) func closuresSeeNoError(zone: String?) async throws {
        try await withTemporaryDirectoryAsync { path in
            let command = [BuiltProgram.url("dqlite").path] + ChildProcess.nodeArguments(in: path + "/leader")
            let leader = try await ChildProcess(["/usr/bin/env"] + (zone.map { ["TZ=" + $0] } ?? []) + command).ready()
            defer { leader.kill() }
            var configuration = DqliteConfiguration(dataDirectory: path + "/follower")
            configuration.callTimeout = .seconds(60)
            configuration.node.id = 2
            configuration.node.start = .join([.hostname("127.0.0.1", port: leader.port)], role: .standby)
            let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
            let database = DqliteDatabase("test", configuration: configuration, logger: logger)
            try await database.run {
                let turns = try #require(database.client.lockTurns)
                turns.ignoreBalance()
                try await database.execute("CREATE TABLE t (time DEFAULT (time(0, 'unixepoch', 'localtime')))")
                let expected: String = try await database.value("INSERT INTO t DEFAULT VALUES RETURNING time")
                if zone != nil { #expect(expected == "09:17:00") }
                let query: DqliteQuery = "SELECT time(0, 'unixepoch', 'localtime')"
                #expect(try await database.value(query) == expected)
                #expect(try await database.read { try await $0.value(query) } == expected)
                try await withThrowingDiscardingTaskGroup { group in
                    for task in 0..<6 {
                        group.addTask {
                            for _ in 0..<5 {
                                // The closures that may start over still take turns, and must not disturb the others.
                                let time: String = try await database.write(repeatable: task == 0) {
                                    try await $0.value("INSERT INTO t DEFAULT VALUES RETURNING time")
                                }
                                #expect(time == expected)
                            }
                        }
                    }
                }
                #expect(try await database.value("SELECT count(*) FROM t", as: Int.self) == 31)
                if isTimeSimulated { #expect(zone == nil ? turns.counts.replayed > 5 : turns.counts.replayed <= 5) }
            }
        }
    }
}
