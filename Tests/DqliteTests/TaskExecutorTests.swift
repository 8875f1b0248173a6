import DqliteTesting
import NIOCore
import TestTraits
import Testing

@testable import DqliteClient

@Suite(.exclusive) struct TaskExecutorTests {
    @Test(.timeLimit(.minutes(1))) func taskStaysOnTheEventLoopOfTheSocket() async throws {
        try await DqliteTestCluster.with(nodes: 1, migrations: DqliteMigrations([])) { _, client in
            let loop = try await client.withConnection { $0.link.eventLoop }
            try await withTaskExecutorPreference(client.taskExecutor) {
                for number in 0..<100 {
                    let result = try await client.value("SELECT \(number)", as: Int.self)
                    #expect(result == number && loop.inEventLoop)
                }
            }
        }
    }
}
