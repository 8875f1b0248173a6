internal import DqliteProtocol
internal import DqliteWire

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#else
    internal import Darwin
#endif

/// The statements of a request that have not run yet, beginning with the current one, and the parameters that they have
/// not used. Both point into the body of the request.
struct Script {
    /// The SQL, or `nil` if the request names a prepared statement.
    let sql: UnsafeRawBufferPointer?
    /// The offset of the current statement in the SQL.
    var offset = 0
    /// The number of the prepared statement, if the request names one.
    let statementID: UInt32
    var parameters: ParameterCursor
    /// The number of parameters that are left.
    var parameterCount: Int

    private init(
        sql: UnsafeRawBufferPointer? = nil, statementID: UInt32 = 0, parameters: ParameterCursor = Self.noParameters
    ) {
        self.sql = sql
        self.statementID = statementID
        self.parameters = parameters
        self.parameterCount = parameters.count
    }

    private static var noParameters: ParameterCursor {
        ParameterCursor(protobuf: UnsafeRawBufferPointer(start: nil, count: 0), key: 1, count: 0, message: "")
    }

    /// Decodes and checks the body of a request.
    init(
        _ kind: RequestKind, _ bytes: UnsafeRawBufferPointer, _ encoding: WireEncoding, revision: UInt8
    ) throws(EngineError) {
        let (databaseID, script) = try Self.decode(kind, bytes, isDqlite: encoding == .dqlite, revision)
        self = script
        if databaseID != 0 {
            throw EngineError(
                code: FailureCode.notFound,
                message: "no database opened with number \(databaseID); a session has only database 0")
        }
        if self.parameterCount > Int(Connection.maximumParameters) {
            throw .tooManyParameters(
                "the request has \(self.parameterCount) parameters, but the limit is \(Connection.maximumParameters)",
                in: encoding)
        }
        // SQLite would run only the text before a NUL.
        if let sql, let address = sql.baseAddress, let nul = memchr(address, 0, sql.count) {
            throw EngineError(
                code: FailureCode.error,
                message: "the SQL contains NUL at byte \(UnsafeRawPointer(nul) - address); pass values as parameters")
        }
        do { try self.parameters.checkBytes() } catch { throw Self.malformed(error) }
    }

    /// Returns the number of the database and the other contents of a request.
    private static func decode(
        _ kind: RequestKind, _ bytes: UnsafeRawBufferPointer, isDqlite: Bool, _ revision: UInt8
    ) throws(EngineError) -> (UInt64, Script) {
        do {
            switch kind {
            case .exec:
                let view =
                    try isDqlite ? ExecRequestView(dqlite: bytes, revision: revision) : ExecRequestView(protobuf: bytes)
                return (UInt64(view.databaseID), Script(statementID: view.statementID, parameters: view.parameters))
            case .query:
                let view =
                    try isDqlite
                    ? QueryRequestView(dqlite: bytes, revision: revision) : QueryRequestView(protobuf: bytes)
                return (UInt64(view.databaseID), Script(statementID: view.statementID, parameters: view.parameters))
            case .execSQL:
                let view =
                    try isDqlite
                    ? ExecSQLRequestView(dqlite: bytes, revision: revision) : ExecSQLRequestView(protobuf: bytes)
                return (view.databaseID, Script(sql: view.sql, parameters: view.parameters))
            case .querySQL:
                let view =
                    try isDqlite
                    ? QuerySQLRequestView(dqlite: bytes, revision: revision) : QuerySQLRequestView(protobuf: bytes)
                return (view.databaseID, Script(sql: view.sql, parameters: view.parameters))
            case .prepare:
                // Prepare has the same layout as ExecSQL without parameters in both encodings and all revisions. This
                // view does not copy the SQL.
                let view =
                    try isDqlite
                    ? ExecSQLRequestView(dqlite: bytes, revision: 0) : ExecSQLRequestView(protobuf: bytes)
                return (view.databaseID, Script(sql: view.sql))
            case .finalize:
                let request: FinalizeRequest
                if isDqlite {
                    var reader = WordReader(bytes, message: "FinalizeRequest")
                    request = try FinalizeRequest(dqlite: &reader, revision: 0)
                } else {
                    var reader = ProtobufReader(bytes, message: "FinalizeRequest")
                    request = try FinalizeRequest(protobuf: &reader)
                }
                return (UInt64(request.databaseID), Script(statementID: request.statementID))
            default: break
            }
        } catch {
            throw self.malformed(error)
        }
        throw EngineError(code: FailureCode.malformedRequest, message: "the request \(kind) does not run SQL")
    }

    static func malformed(_ error: WireError) -> EngineError {
        EngineError(code: FailureCode.malformedRequest, message: "malformed request: \(error)")
    }
}
