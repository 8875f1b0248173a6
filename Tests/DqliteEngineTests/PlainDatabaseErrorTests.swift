import CDqliteSQLite
import TestTraits
import Testing

@testable import DqliteEngine

@Suite(.exclusive) struct PlainDatabaseErrorTests {
    /// Only a read-only root leaves SQLite without any directory, so a function returns SQLITE_IOERR_GETTEMPPATH.
    @Test func errorNamesTheMissingTemporaryDirectory() throws {
        let database = try PlainDatabase("none", options: "mode=memory", interruption: .init())
        sqlite3_create_function(
            database.handle, "spill", 0, SQLITE_UTF8, nil,
            { context, _, _ in sqlite3_result_error_code(context, 6410) }, nil, nil)
        let error: EngineError? = #expect(throws: EngineError.self) { try database.run("SELECT spill()") }
        #expect(error?.message.contains("set TMPDIR") == true)
    }
}
