import DqliteEngine
import DqliteFiles
import DqliteLog
import DqliteProtocol

extension DqliteNodeError: StorageError {
    /// Returns the error for a file that is damaged or missing. The data directory may contain the only copy of some
    /// data, so the advice never destroys it.
    static func damage(_ code: Code, _ problem: String) -> DqliteNodeError {
        var error = DqliteNodeError(
            code,
            "\(problem); delete nothing: if the other nodes of a cluster are running, start this node with --members "
                + "or --join, and it gets a fresh copy; otherwise, save what is intact with \"dqlite salvage\"; see "
                + "docs/recovery.md")
        error.damage = problem
        return error
    }

    /// Returns the error for data that a newer version has written. It must not sound like damage, because operators
    /// replace damaged directories.
    static func newer(_ code: Code, _ problem: String) -> DqliteNodeError {
        DqliteNodeError(code, "\(problem); keep the data directory, and run the newer version of the program")
    }

    /// Wraps an error of the log, the engine, or a snapshot, and adds advice if it reports damage.
    init(_ code: Code, _ context: String, _ error: any Error) {
        switch error {
        case let error as DqliteNodeError: self = error
        case let error as EngineError where error.code == FailureCode.corrupt:
            self = .damage(code, "\(context): \(error.message)")
        case let error as EngineError: self.init(code, "\(context): \(error.message)")
        case LogError.newer: self = .newer(code, "\(context): \(error)")
        case let error as SnapshotError where error.code == .newer: self = .newer(code, "\(context): \(error)")
        case LogError.damaged: self = .damage(code, "\(context): \(error)")
        case let error as SnapshotError where error.code == .damaged: self = .damage(code, "\(context): \(error)")
        default: self.init(code, "\(context): \(error)")
        }
        self.lacksSpace = error.isLackOfSpace
    }

    /// Converts an error, and keeps its words and its cause.
    init(_ code: Code, _ error: any Error) {
        self.init(code, "\(error)")
        (self.damage, self.lacksSpace) = ((error as? Self)?.damage, error.isLackOfSpace)
    }
}

extension Error {
    /// The error as one line for the log or for a report.
    var printableMessage: String { ((self as? EngineError)?.message ?? "\(self)").printable }
}
