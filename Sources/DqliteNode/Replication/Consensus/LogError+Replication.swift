import DqliteEngine
import DqliteLog

/// Conversions of the log's errors for the engine.
extension ProposalRejection {
    init(_ error: LogError) {
        switch error {
        case .queueFull: self = .queueFull
        case .noSpace, .notPrepared: self = .noSpace(error.description)
        default: self = .failed(error.description)
        }
    }
}

extension ReplicationFailure {
    /// Converts an error that occurred while writing a checkpoint record.
    init(_ error: LogError) {
        switch error {
        case .noSpace, .notPrepared, .queueFull: self = .noSpace(error.description)
        default: self = .failed(error.description)
        }
    }
}
