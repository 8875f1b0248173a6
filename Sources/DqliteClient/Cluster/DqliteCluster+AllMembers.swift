import DqliteProtocol
import Synchronization

/// Asks all members at once.
extension DqliteCluster {
    /// Sends a request to all members at the same time, and returns the results in the order of the members.
    func askMembers<Message: RequestWithResponse>(
        _ message: Message, _ options: DqliteCallOptions
    ) async throws(DqliteError) -> [(address: String, result: Result<Message.Response, DqliteError>)] {
        try await self.withMembers { connection throws(DqliteError) in try await connection.ask(message, options) }
    }

    /// Runs a closure with a connection to each member, all at the same time.
    ///
    /// - Parameter known: The status, if the caller has just asked for it.
    func withMembers<Value: Sendable>(
        of known: DqliteClusterStatus? = nil,
        _ body: @escaping @Sendable (DqliteConnection) async throws(DqliteError) -> Value
    ) async throws(DqliteError) -> [(address: String, result: Result<Value, DqliteError>)] {
        let status = if let known { known } else { try await self.briefStatus() }
        let answers = Answers<Value>()
        await withDiscardingTaskGroup { group in
            for member in status.members where member.health != .down {
                // The caller may have reached the leader through a forwarded port.
                let forwarded = member.id == status.leader ? status.leaderAddress : nil
                guard let address = forwarded ?? DqliteAddress(member.address) else { continue }
                group.addTask {
                    let result = await Result.of { () throws(DqliteError) in
                        try await self.withConnection(to: address, body)
                    }
                    answers.results.withLock { $0[member.id] = result }
                }
            }
        }
        if Task.isCancelled { throw DqliteError(.cancelled) }
        let results = answers.results.withLock { $0 }
        let errors = results.values.compactMap { if case .failure(let error) = $0 { error } else { nil } }
        if errors.count == results.count, let denial = errors.first(where: \.isDenied) { throw denial }
        return status.members.map { member in
            (member.address, results[member.id] ?? .failure(DqliteError(.noLeader, reason: member.problem)))
        }
    }
}

/// The results of the members by their IDs. Swift 6.3.1 crashes in optimized builds if tasks return such tuples.
private final class Answers<Response: Sendable>: Sendable {
    let results = Mutex<[UInt64: Result<Response, DqliteError>]>([:])
}
