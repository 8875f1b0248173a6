import DqliteRaft
import TestTraits
import Testing

@testable import DqliteNode

/// The pre-votes that keep an only voter from electing itself (rule 39). Its log ends with entry 10 of term 2.
@Suite(.exclusive) struct OnlyVoterMessageTests {
    private func showsGrowth(term: UInt64, index: UInt64, isVoter: Bool, pulse: UInt64? = 1) -> Bool {
        var request = RequestVote(
            term: Term(term + 1), candidate: NodeID(2), lastLogIndex: LogIndex(index), lastLogTerm: Term(term),
            preVote: true)
        request.report.isVoter = isVoter
        request.report.pulse = pulse
        return OnlyVoter.showsGrowth(.requestVote(request), term: Term(2), last: (Term(2), LogIndex(10)))
    }

    /// The only voter has crashed after it has sent an entry, and before it has stored it.
    @Test func standbyWithUncommittedEntryShowsNothing() {
        #expect(!self.showsGrowth(term: 2, index: 11, isVoter: false))
    }

    @Test func formerVoterShowsNothing() { #expect(!self.showsGrowth(term: 2, index: 9, isVoter: true)) }

    @Test func newerLogOfVoterOrOfLaterTermShowsGrowth() {
        #expect(self.showsGrowth(term: 2, index: 11, isVoter: true))
        #expect(self.showsGrowth(term: 3, index: 11, isVoter: false))
        // Release 0.9.0 does not say whether it votes.
        #expect(self.showsGrowth(term: 2, index: 11, isVoter: false, pulse: nil))
    }
}
