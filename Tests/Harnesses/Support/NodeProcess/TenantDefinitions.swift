import CSQLite

/// A function and a collation for an index of tenants. Plain SQLite gets them too, to check their copies. The nodes of
/// a soak get them from `Tests/Harnesses/Soak/Extension`.
package enum TenantDefinitions {
    package static func index(on table: String) -> String {
        "CREATE INDEX IF NOT EXISTS tag ON \(table) ((remainder(id) || '') COLLATE backward)"
    }

    package static func remainder(_ number: Int64) -> Int64 { number % 7 }

    package static func backward(_ left: String, _ right: String) -> Int { left == right ? 0 : left < right ? 1 : -1 }

    static func register(on database: OpaquePointer?) {
        sqlite3_create_function(
            database, "remainder", 1, SQLITE_UTF8 | SQLITE_DETERMINISTIC, nil,
            { context, _, values in
                sqlite3_result_int64(context, TenantDefinitions.remainder(sqlite3_value_int64(values![0])))
            }, nil, nil)
        sqlite3_create_collation(database, "backward", SQLITE_UTF8, nil) { _, leftCount, left, rightCount, right in
            let left = String(decoding: UnsafeRawBufferPointer(start: left, count: Int(leftCount)), as: UTF8.self)
            let right = String(decoding: UnsafeRawBufferPointer(start: right, count: Int(rightCount)), as: UTF8.self)
            return Int32(TenantDefinitions.backward(left, right))
        }
    }
}
