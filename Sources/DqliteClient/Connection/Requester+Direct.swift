import DqliteProtocol

/// Lets a closure run its statements on its own thread if the node is in the same process (rule 96).
extension Requester {
    /// Runs ExecSQL for a task whose thread may block.
    func execute(
        _ message: ExecSQLRequest, options: DqliteCallOptions, sql: String, ignoringCancellation: Bool
    ) async throws(DqliteError) -> ResultResponse {
        if Task.isCancelled, !ignoringCancellation { throw DqliteError(.cancelled) }
        var request: OutgoingRequest = try self.makeRequest(
            message, revision: 0, timeout: self.timeLimit(options), options, deadline: nil)
        request.sql = sql
        guard case .result(let result)? = try await self.runDirectly(&request, ignoringCancellation) else {
            return try await self.send(request, for: message).value(ignoringCancellation: ignoringCancellation)
        }
        RunningJob.current?.note(result.end)
        return result
    }

    /// Returns the whole response, or `nil` if the caller has to submit the request, which may then have begun.
    func runDirectly(
        _ request: inout OutgoingRequest, _ ignoresCancellation: Bool = false
    ) async throws(DqliteError) -> DirectResponse? {
        guard self.link.reserve(for: request) else { return nil }
        let (link, id, scheduler) = (self.link, request.id, self.schedulerOfWrite)
        let response: DirectResponse? = await withTaskCancellationHandler {
            let executor: ClosureExecutor? = ClosureExecutor.lendThread()
            defer { executor?.takeBackThread() }
            request.mayBlock = executor != nil
            return link.runDirectly(request)
        } onCancel: {
            guard !ignoresCancellation else { return }
            if let scheduler { scheduler.stopLater(id) } else { link.cancel(id) }
        }
        guard let response else {
            request.hasBegun = true
            return nil
        }
        if Task.isCancelled, !ignoresCancellation { throw DqliteError(.cancelled, outcome: .unknown) }
        if case .failure(let error) = response { throw error }
        return response
    }
}
