import DqliteRaft
import TestTraits
import Testing

@testable import DqliteNode

@Suite(.exclusive) struct ReplacedConfigurationTests {
    /// Each of two leaders adds another spare with entry 2, and node 1 hears from the second before it gets that entry.
    @Test func nodeNoticesAnotherConfigurationAtTheSameIndex() {
        let voter = CoreOfVoter()
        let first = voter.core.raft.configuration
        for leader: UInt64 in [2, 3] {
            var configuration = first
            configuration.servers.append(Configuration.Server(id: NodeID(leader + 10), address: "spare", role: .spare))
            let entry = Entry(
                index: LogIndex(2), term: Term(leader), kind: .configuration, data: configuration.encoded())
            for entries in [[], [entry]] {
                let request = AppendEntries(
                    term: Term(leader), previousIndex: LogIndex(1), previousTerm: Term(1), leaderCommit: LogIndex(1),
                    entries: entries)
                voter.handle(.message(.appendEntries(request), from: NodeID(leader)))
                let work = voter.core.nextWork(now: voter.now)
                let view = voter.core.takeActions(now: voter.now).view
                if entries.isEmpty { continue }
                #expect(work?.configuration == configuration && view?.configuration == configuration)
            }
        }
    }
}
