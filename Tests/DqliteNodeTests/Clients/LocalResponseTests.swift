import DqliteProtocol
import DqliteRaft
import TestTraits
import Testing

@testable import DqliteNode

@Suite(.exclusive) struct LocalResponseTests {
    /// Clients connect to the leader that a node names. A new leader therefore names itself only once it accepts their
    /// requests.
    @Test(arguments: [true, false])
    func leaderNamesItselfOnceItServes(serves: Bool) throws {
        let node = NodeState.forTests(storage: FakeStorage(), serves: serves)
        guard case .now(.server(let server)) = node.response(to: .leader(LeaderRequest())) else {
            throw Unexpected()
        }
        #expect(server == (serves ? ServerResponse(serverID: 1, address: "127.0.0.1:9001") : ServerResponse()))
    }
}
