import Dqlite

/// A circumstance that explains an error.
package enum Cause: String, Codable, Sendable {
    // A program gives these itself.

    case cancellation, shortTimeout, violatedConstraint, writeInRead, transfer
    /// A call of the same transaction has a short timeout, or is canceled.
    case interruption
    /// The transaction has begun without the write lock.
    case deferredLock
    /// A call without a session tries to begin a transaction or to change a setting.
    case missingSession

    // A harness gives these.

    /// A node, a connection, or a session fails or is slow.
    case outage
    case fullDisk, diskError, damage

    /// The causes for which a transaction can be lost.
    static let ofLoss: Set<Cause> = [.outage, .transfer]

    /// Returns the causes of which each would explain an error.
    ///
    /// - Parameter onlyReads: Whether the call needs no space on a disk.
    package static func all(of error: any Error, onlyReads: Bool = false) -> Set<Cause> {
        guard let error = error as? DqliteError else { return error is CancellationError ? [.cancellation] : [] }
        if error.isOverload, error.outcome != .notCommitted { return [] }
        switch error.code {
        case .cancelled: return [.cancellation]
        case .deadlineExceeded, .noLeader: return Self.ofLoss.union([.shortTimeout])
        case .notLeader, .leadershipLost, .connectionClosed: return Self.ofLoss
        case .connectFailed, .clientIsShutDown, .tooManyRequests: return [.outage]
        case .transactionEnded: return Self.ofLoss.union([.interruption])
        case .invalidQuery: return [.missingSession]
        case .sqlite: return error.server.map { Self.all(of: $0, onlyReads: onlyReads) } ?? []
        default: return []
        }
    }

    private static func all(of failure: DqliteError.ServerInfo, onlyReads: Bool) -> Set<Cause> {
        let ofFiles: Set<Cause> = [.fullDisk, .diskError, .damage]
        switch failure.resultCodeName {
        case "SQLITE_CONSTRAINT_CHECK": return [.violatedConstraint]
        case "SQLITE_READONLY": return [.writeInRead]
        case "SQLITE_AUTH", "SQLITE_MISUSE": return [.missingSession]
        case "SQLITE_ABORT": return Self.ofLoss
        case "SQLITE_ABORT_ROLLBACK": return Self.ofLoss.union([.interruption])
        case "SQLITE_BUSY": return Self.ofLoss.union([.shortTimeout, .deferredLock])
        case "SQLITE_BUSY_SNAPSHOT": return [.deferredLock]
        case "SQLITE_INTERRUPT": return [.outage, .shortTimeout, .cancellation]
        case "SQLITE_FULL": return onlyReads ? [] : [.fullDisk, .diskError]
        case "SQLITE_CORRUPT": return [.damage]
        case "SQLITE_CANTOPEN":
            // Only the message tells a node that is away from a file that cannot be opened.
            let states = ["receiving a snapshot", "shutting down", "not recovered yet", "the engine is closed"]
            return states.contains { failure.message.contains($0) } ? [.outage] : ofFiles
        default:
            let (inputOutput, ofReceipts): (UInt8, [UInt64]) = (10, [1100, 1101])
            if ofReceipts.contains(failure.extendedResultCode) { return Self.ofLoss }
            return failure.resultCode == inputOutput ? ofFiles : []
        }
    }
}
