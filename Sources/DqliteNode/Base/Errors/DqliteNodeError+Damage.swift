import DqliteEngine
import DqliteFiles
import DqliteLog
import DqliteProtocol

extension DqliteNodeError {
    init(_ code: Code, _ message: String, cause: Cause) {
        self.init(code, message)
        self.cause = cause
    }

    init(log error: LogError) { self.init(.engine, "cannot use the log", error) }

    /// Returns the error for a file that is damaged or missing. The data directory may contain the only copy of some
    /// data, so the advice never destroys it.
    static func damage(_ code: Code, _ problem: String) -> DqliteNodeError {
        DqliteNodeError(
            code,
            "\(problem); delete nothing: if the other nodes of a cluster are running, start this node with --members "
                + "or --join, and it gets a fresh copy; otherwise, save what is intact with \"dqlite salvage\"; see "
                + "docs/recovery.md", cause: .damage(problem))
    }

    /// Returns the error for data that a newer version has written. It must not sound like damage, because operators
    /// replace damaged directories.
    static func newer(_ code: Code, _ problem: String) -> DqliteNodeError {
        DqliteNodeError(
            code, "\(problem); keep the data directory, and run the newer version of the program", cause: .newerFormat)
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
        if self.cause == .other, error.isLackOfSpace { self.cause = .noSpace }
    }

    /// Converts an error, and keeps its words and its cause.
    init(_ code: Code, _ error: any Error) {
        self.init(code, "\(error)", cause: (error as? Self)?.cause ?? (error.isLackOfSpace ? .noSpace : .other))
    }
}

extension Error {
    /// The error as one line for the log or for a report.
    var printableMessage: String { ((self as? EngineError)?.message ?? "\(self)").printable }
}
