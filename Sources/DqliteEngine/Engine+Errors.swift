internal import DqliteProtocol

extension Engine {
    static func notFound(_ name: String) -> EngineError {
        EngineError(code: FailureCode.databaseNotFound, message: "database does not exist: \(name)")
    }

    static func doesNotExist(_ name: String, file: String) -> EngineError {
        var error = EngineError(
            code: FailureCode.cannotOpen,
            message: "the database \"\(name)\" does not exist; open it with mode=rwc to create it")
        error.missingDatabase = file
        return error
    }

    static func tooManyDatabases(_ count: Int) -> EngineError {
        EngineError(code: FailureCode.full, message: "\(count) databases are open, which is the limit of this node")
    }
}
