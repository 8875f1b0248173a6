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
        // Background work may write only to its own node, but must be able to ask any leader for an outcome.
        let run = attempts.run.take()
        defer { attempts.run = run }
        guard self.now < attempts.deadline else { throw loss }
        // The question is the write's own request with `resolves` set, so the leader runs nothing, and looks for the
        // receipt. It has three answers: the stored response or error of a committed write, "not committed", or "no
        // longer known". Any other error is a failure of the question itself, and says nothing about the write. The
        // client then asks again, and the caller gets `loss` if the time runs out.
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
