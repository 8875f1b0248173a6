internal import CDqliteSQLite

/// A virtual table with one column that accepts any row, stores nothing, and cannot be read.
enum EmptyTable {
    /// Users cannot create a table whose name begins like this, so none hides this one.
    static let name = "sqlite_dqlite_empty"

    /// Adds the table to a connection, and returns SQLite's result code.
    static func register(on connection: OpaquePointer) -> Int32 {
        sqlite3_create_module(connection, self.name, self.module, nil)
    }

    /// Nothing changes the module after this, and it lasts as long as the process.
    private nonisolated(unsafe) static let module: UnsafeMutablePointer<sqlite3_module> = {
        var module = sqlite3_module()
        module.xConnect = { connection, _, _, _, table, _ in
            let result = sqlite3_declare_vtab(connection, "CREATE TABLE x (value)")
            guard result == SQLITE_OK else { return result }
            table?.pointee = .allocate(capacity: 1)
            table?.pointee?.initialize(to: sqlite3_vtab())
            return SQLITE_OK
        }
        module.xDisconnect = { table in
            table?.deallocate()
            return SQLITE_OK
        }
        module.xCreate = module.xConnect
        module.xDestroy = module.xDisconnect
        module.xBestIndex = { _, _ in SQLITE_ERROR }
        module.xUpdate = { _, _, _, _ in SQLITE_OK }
        let pointer = UnsafeMutablePointer<sqlite3_module>.allocate(capacity: 1)
        pointer.initialize(to: module)
        return pointer
    }()
}
