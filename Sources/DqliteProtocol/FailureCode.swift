/// The codes of ``FailureResponse`` that have a name in this package. Nodes can also return any other extended result
/// code of SQLite, whose low byte is the primary result code.
public enum FailureCode {
    /// An empty statement, for which dqlite uses the code for success.
    public static let emptyStatement: UInt64 = 0
    /// SQLITE_ERROR: an error in the SQL text, or any failure without a more specific code.
    public static let error: UInt64 = 1
    /// SQLITE_ABORT.
    public static let abort: UInt64 = 4
    /// SQLITE_BUSY: another session is writing, a configuration change is in progress, or a limit was reached.
    public static let busy: UInt64 = 5
    /// SQLITE_NOMEM.
    public static let outOfMemory: UInt64 = 7
    /// SQLITE_READONLY.
    public static let readOnly: UInt64 = 8
    /// SQLITE_INTERRUPT: the request was interrupted, canceled, or timed out.
    public static let interrupted: UInt64 = 9
    /// SQLITE_IOERR.
    public static let inputOutput: UInt64 = 10
    /// SQLITE_CORRUPT.
    public static let corrupt: UInt64 = 11
    /// SQLITE_NOTFOUND: the session has no open database, or no statement with the requested ID.
    public static let notFound: UInt64 = 12
    /// SQLITE_FULL: the disk is full, or a limit was reached.
    public static let full: UInt64 = 13
    /// SQLITE_CANTOPEN.
    public static let cannotOpen: UInt64 = 14
    /// SQLITE_CANTOPEN_SYMLINK: the database file is a symbolic link.
    public static let cannotOpenSymbolicLink: UInt64 = 1550
    /// SQLITE_PROTOCOL: the node does not support the requested format.
    public static let unsupportedFormat: UInt64 = 15
    /// SQLITE_TOOBIG: a value, row, transaction, or dump exceeds a size limit.
    public static let tooBig: UInt64 = 18
    /// SQLITE_CONSTRAINT: a constraint failed. Extended result codes identify its kind.
    public static let constraint: UInt64 = 19
    /// SQLITE_MISMATCH.
    public static let mismatch: UInt64 = 20
    /// SQLITE_MISUSE.
    public static let misuse: UInt64 = 21
    /// SQLITE_AUTH: the node does not allow the statement.
    public static let notAuthorized: UInt64 = 23
    /// SQLITE_RANGE: the request has more parameters than the statement or the node accepts.
    public static let range: UInt64 = 25
    /// SQLITE_NOTADB.
    public static let notADatabase: UInt64 = 26
    /// SQLITE_ROW: a statement unexpectedly returned a row. Only dqlite up to version 1.14 sends this code.
    public static let unexpectedRow: UInt64 = 100
    /// SQLITE_ABORT_ROLLBACK: the node rolled back the transaction.
    public static let abortRollback: UInt64 = 516
    /// SQLITE_BUSY_SNAPSHOT: another transaction has changed what this one has read, or may have done so.
    public static let busySnapshot: UInt64 = 517
    /// SQLITE_CONSTRAINT_FUNCTION: a statement of a batch has changed another number of rows than it requires.
    public static let unexpectedChanges: UInt64 = 1043
    /// A query of an optimistic batch no longer has the rows that its client has read.
    public static let changedRead: UInt64 = 1300

    /// A code of dqlite: the database does not exist.
    public static let databaseNotFound: UInt64 = 1002
    /// A code of dqlite: the node does not support the request, its revision, or its format, or cannot decode it.
    public static let malformedRequest: UInt64 = 1005
    /// An exactly-once write has no receipt. The outcome says whether that proves that it was not committed.
    public static let noReceipt: UInt64 = 1100
    /// An exactly-once write is committed, but its receipt does not contain the response.
    public static let responseLost: UInt64 = 1101
    /// SQLITE_IOERR_NOT_LEADER, which dqlite defines: only the leader can handle the request.
    public static let notLeader: UInt64 = 10250
    /// SQLITE_IOERR_LEADERSHIP_LOST, which dqlite defines: the write may or may not be committed.
    public static let leadershipLost: UInt64 = 10506
    /// Replaces ``leadershipLost`` in the dqlite encoding where go-dqlite would repeat a write that may be committed.
    /// It is a kind of SQLITE_IOERR, so other clients report an unknown outcome.
    package static let writeInDoubt: UInt64 = 25610
    /// The code for ``notLeader`` from C nodes with SQLite older than 3.32.1.
    public static let legacyNotLeader: UInt64 = 8202
    /// The code for ``leadershipLost`` from C nodes with SQLite older than 3.32.1.
    public static let legacyLeadershipLost: UInt64 = 8458
}

extension FailureResponse {
    /// The message with which dqlite rejects a request in an unknown revision. The code of the failure does not
    /// identify this error: the code depends on the request, and other failures use it too.
    public static let unknownRevision = "unrecognized schema version"

    /// The start of the message in the dqlite encoding if neither the code nor the SQL shows that the outcome may be
    /// other than "not committed". It cannot be at the end, where clients look for the name of a constraint.
    package static let changesPrefix = "the statement may have left changes: "
}
