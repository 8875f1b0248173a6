import DqliteSQL

/// Splits the SQL of a migration into requests, because nodes limit their size.
enum MigrationBatches {
    /// Returns the text in pieces of whole statements. A piece ends with the first statement that reaches `size` bytes.
    static func split(_ sql: String, size: Int = 32 << 10) -> [String] {
        guard sql.utf8.count > size else { return [sql] }
        return SQLText.withBytes(of: sql) { bytes in
            var cuts = [0]
            for statement in SQLStatements(bytes) where statement.end - cuts[cuts.count - 1] >= size {
                cuts.append(statement.end)
            }
            if cuts.last != bytes.count { cuts.append(bytes.count) }
            return zip(cuts, cuts.dropFirst()).map { String(decoding: bytes[$0..<$1], as: UTF8.self) }
        }
    }
}
