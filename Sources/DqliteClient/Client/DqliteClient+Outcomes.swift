import DqliteProtocol
import Logging
import NIOCore

extension DqliteError {
    /// Whether a leader may know more about a write than this error says.
    var isResolvable: Bool {
        guard self.code != .cancelled, self.code != .deadlineExceeded, self.code != .rowTooLarge else { return false }
        // A node that stops interrupts the rows of a committed write.
        return self.outcome == .unknown
            || self.outcome == .committed && self.server?.extendedResultCode == FailureCode.interrupted
    }
}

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
        options.write = write
        options.write?.resolves = true
        while self.now < attempts.deadline, let leader = try? await self.board.leader(until: attempts.deadline) {
            do throws(DqliteError) {
                let lease = try await leader.lease(
                    for: .read, in: self.configuration.database, until: attempts.deadline)
                defer { lease.endTurn() }
                guard lease.connection.opened.clusterNumber == write.cluster else { break }
                return try await send(lease, options, attempts.deadline)
            } catch {
                if error.server?.extendedResultCode == FailureCode.noReceipt {
                    if error.outcome == .notCommitted { return nil }
                    break
                }
                if error.outcome == .committed, !error.isResolvable { throw error }
                self.note(error, leader)
                guard !Task.isCancelled, let pause = attempts.pause(now: self.now) else { break }
                await self.board.eventLoop.wait(for: pause)
            }
        }
        throw loss
    }
}
