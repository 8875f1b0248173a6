// The compiler says what to write instead of the names that cannot work anymore.

import DqliteClient
import DqliteProtocol
import DqliteWire

func transaction(_ connection: DqliteConnection) async {
    do {
        try await connection.withTransaction { _ in }
    } catch {
        // error: 'withTransaction' throws the error of its closure, or a 'DqliteError'. Catch these errors instead.
        _ = error as? DqliteTransactionError
        // error: 'beginError' is unavailable: If BEGIN fails, 'withTransaction' throws a 'DqliteError'.
        _ = error.beginError
        // error: 'closureError' is unavailable: 'withTransaction' throws the error of its closure. Use the error
        _ = error.closureError
        // error: 'commitError' is unavailable: If COMMIT fails, 'withTransaction' throws a 'DqliteError'.
        _ = error.commitError
        // error: 'rollbackError' is unavailable: Remove this.
        _ = error.rollbackError
        // error: 'outcome' is unavailable: Write 'catch let error as DqliteError'
        _ = error.outcome
    }
}

// error: 'InstallSnapshot' is unavailable: Only nodes of C dqlite send this message. Use 'SnapshotBegin'.
func receive(_: InstallSnapshot) {}
// error: 'SnapshotHeader' is unavailable: Only nodes of C dqlite send this message. Use 'SnapshotBegin'.
func receive(_: SnapshotHeader) {}
// error: 'SnapshotDatabase' is unavailable: Only nodes of C dqlite send this message. Use 'SnapshotFile'.
func receive(_: SnapshotDatabase) {}

// error: 'DqliteEncodable' has been renamed to 'DqliteMessage'
func send(_: some DqliteWire.DqliteEncodable) {}
