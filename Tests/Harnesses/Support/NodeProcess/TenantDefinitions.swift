import CDqliteSQLite

/// A function and a collation for an index of tenants. Plain SQLite gets them too, to check their copies. The nodes of
/// a soak get them from `Tests/Harnesses/Soak/Extension`.
package struct TenantDefinitions: Sendable {
    /// The version, which is 1 or 2.
    package let version: Int

    package init(version: Int) { self.version = version }

    package static func index(on table: String) -> String {
        "CREATE INDEX IF NOT EXISTS tag ON \(table) ((remainder(id) || '') COLLATE backward)"
    }

    package func remainder(_ number: Int64) -> Int64 { number % (self.version == 1 ? 7 : 3) }

    package func backward(_ left: String, _ right: String) -> Int {
        left == right ? 0 : (left < right) == (self.version == 1) ? 1 : -1
    }

    func register(on database: OpaquePointer?) {
        let data = UnsafeMutableRawPointer(bitPattern: self.version)
        sqlite3_create_function(
            database, "remainder", 1, SQLITE_UTF8 | SQLITE_DETERMINISTIC, data,
            { context, _, values in
                let definitions = TenantDefinitions(version: Int(bitPattern: sqlite3_user_data(context)))
                sqlite3_result_int64(context, definitions.remainder(sqlite3_value_int64(values![0])))
            }, nil, nil)
        sqlite3_create_collation(database, "backward", SQLITE_UTF8, data) { data, leftCount, left, rightCount, right in
            let left = String(decoding: UnsafeRawBufferPointer(start: left, count: Int(leftCount)), as: UTF8.self)
            let right = String(decoding: UnsafeRawBufferPointer(start: right, count: Int(rightCount)), as: UTF8.self)
            return Int32(TenantDefinitions(version: Int(bitPattern: data)).backward(left, right))
        }
    }
}
