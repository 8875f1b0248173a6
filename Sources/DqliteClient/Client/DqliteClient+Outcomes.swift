import DqliteProtocol
import Logging
import NIOCore

/// Learns the outcomes of writes whose responses were lost.
extension DqliteClient {
    /// Sends a request, and returns its response.
    typealias Send<Value> = (MemberConnection.Lease, DqliteCallOptions, NIODeadline) async throws(DqliteError) -> Value

    /// Asks the leader for the response of a write.
    ///
    /// - Parameters:
    ///   - loss: The error with which the write has failed.
    ///   - send: Sends the same request as for the write.
    /// - Returns: The response, or `nil` if the write was not committed and never will be.
    /// - Throws: The error of a write that was committed, or `loss` if the client cannot learn more in time.
    func resolve<Value>(
        _ write: ExactlyOnceWrite, after loss: DqliteError, _ options: DqliteCallOptions, _ attempts: inout Attempts,
        send: Send<Value>
    ) async throws(DqliteError) -> Value? {
        self.logger.debug("Asking for the outcome of a write", metadata: ["error": "\(loss)"])
        var options = options
        options.context.write = write
        options.context.write?.resolves = true
        // Background work also asks a leader to which it may not write.
        let run = attempts.run.take()
        defer { attempts.run = run }
        guard self.now < attempts.deadline else { throw loss }
        // An error of the question says nothing about the write, so the caller gets `loss`.
        let answer: Result<Value?, DqliteError>? = try? await self.retry(&attempts, for: .read) {
            (lease, attempts) async throws(DqliteError) -> Result<Value?, DqliteError>? in
            guard lease.connection.opened.clusterNumber == write.cluster else { return .failure(loss) }
            do throws(DqliteError) {
                return .success(try await send(lease, options, attempts.deadline))
            } catch {
                if error.server?.extendedResultCode == FailureCode.noReceipt {
                    return error.outcome == .notCommitted ? .success(nil) : .failure(loss)
                }
                if error.outcome != .committed || error.reaction(of: .exactlyOnceWrite) == .resolve { throw error }
                return .failure(error)
            }
        } recover: { (_, _, attempts) async throws(DqliteError) in
            guard !Task.isCancelled, await attempts.pause(), self.now < attempts.deadline else { throw loss }
            return nil
        }
        guard let answer else { throw loss }
        return try answer.get()
    }
}
