import CDqliteSQLite
import Synchronization

/// Reads SQLite's count of steps from the statements that a node in this process keeps prepared.
enum StepCounter {
    /// The addresses of the open connections.
    private static let connections = Mutex<Set<Int>>([])

    /// Notes each connection that the process opens from now on.
    static func install() {
        let open: @convention(c) (UnsafeMutableRawPointer?) -> Int32 = { connection in
            _ = StepCounter.connections.withLock { [address = Int(bitPattern: connection)] in $0.insert(address) }
            // Without a callback, this changes nothing, but SQLite calls the destructor when it closes the connection.
            return sqlite3_autovacuum_pages(OpaquePointer(connection), nil, connection) { connection in
                _ = StepCounter.connections.withLock { [address = Int(bitPattern: connection)] in $0.remove(address) }
            }
        }
        sqlite3_auto_extension(unsafeBitCast(open, to: (@convention(c) () -> Void).self))
    }

    /// Returns the steps since the last call. Call this only while the node is idle.
    static func takeSteps(ofStatementsWith text: String) -> Int {
        Self.connections.withLock { addresses in
            var steps = 0
            for connection in addresses.map(OpaquePointer.init(bitPattern:)) {
                var next = sqlite3_next_stmt(connection, nil)
                while let statement = next {
                    if let sql = sqlite3_sql(statement), String(cString: sql).contains(text) {
                        steps += Int(sqlite3_stmt_status(statement, SQLITE_STMTSTATUS_VM_STEP, 1))
                    }
                    next = sqlite3_next_stmt(connection, statement)
                }
            }
            return steps
        }
    }
}
