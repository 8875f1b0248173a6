/// The reason why a node helps to elect no leader until an operator acts (rule 47).
package enum Wait: Hashable, Sendable {
    /// These voters may have newer data. A node is exposed if it knows that its own directory has lost data.
    case forVoters([AwaitedVoter], isExposed: Bool)
    /// The directory has got a new ID, and no leader returns its vote.
    case forVote

    /// The words after "waits" in the log, the status, the probe for readiness, and the errors of clients.
    var advice: String {
        let noLoss = "loses nothing unless a data directory was restored"
        guard case .forVoters(let voters, let isExposed) = self else {
            return "for a leader to return its vote, because its directory has got a new ID, as at each start with "
                + #"--restored; remove that setting, and start all voters; if they elect no leader, run "#
                + #""dqlite resume", which continues with the newest log, and \#(noLoss)"#
        }
        let (advice, has): (String, String) =
            voters.count == 1
            ? ("start it; if it cannot return, or cannot read its log", "it has")
            : ("start them; if they cannot return, or cannot read their logs", "they have")
        let loss: String =
            isExposed ? "loses the writes that only \(has), because this node's data directory was restored" : noLoss
        return #"for \#(voters.names), which may have newer data; \#(advice), run "dqlite resume", which \#(loss)"#
    }
}
