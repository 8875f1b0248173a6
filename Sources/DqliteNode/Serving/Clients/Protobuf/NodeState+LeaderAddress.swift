import DqliteProtocol
import DqliteRaft

extension NodeState {
    /// Adds the address of the leader to a "not leader" Failure, if this node knows that another node is the leader.
    /// Returns all other responses unchanged.
    func namingLeader(in response: Response.Body) -> Response.Body {
        guard case .failure(var failure) = response, failure.code == FailureCode.notLeader,
            let leader = self.knownLeader, leader.id.rawValue != self.id
        else { return response }
        failure.leaderAddress = leader.address
        return .failure(failure)
    }
}
