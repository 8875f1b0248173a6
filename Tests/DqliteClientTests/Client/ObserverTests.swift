import DqliteProtocol
import Synchronization
import TestTraits
import Testing

@testable import DqliteClient

@Suite(.exclusive) struct ObserverTests {
    @Test func liveQueryIsCutOffIfNoNodeOpensItsSession() async throws {
        try await FakeCluster.with(.protobuf, leader: 0) { cluster in
            cluster.state.withLock { $0.stallsLiveQueries = true }
            try await cluster.client {
                ($0.callTimeout, $0.probeTimeout) = (.milliseconds(100), .milliseconds(100))
            } _: { client in
                var results = client.observe { _ in 0 }.makeAsyncIterator()
                let error = await #expect(throws: DqliteError.self) { try await results.next() }
                #expect(error?.code == .noLeader)
                #expect((error?.underlyingError as? DqliteError)?.code == .deadlineExceeded)
            }
        }
    }
}
