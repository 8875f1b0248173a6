import CDqliteSQLite
import TestTraits
import Testing

@testable import DqliteEngine

@Suite(.exclusive) struct PlainDatabaseCostTests {
    /// Each import runs this search.
    @Test func searchForComputedIndexesGrowsLinearlyWithTheTables() throws {
        func steps(tables: Int) throws -> Int {
            let database = try PlainDatabase.inMemory()
            for number in 0..<tables {
                try database.run("CREATE TABLE t\(number) (a UNIQUE, b)")
                try database.run("CREATE INDEX i\(number) ON t\(number) (\(number.isMultiple(of: 2) ? "b + 1" : "b"))")
            }
            var steps = 0
            let names: [String] = try withUnsafeMutablePointer(to: &steps) { steps in
                sqlite3_progress_handler(
                    database.handle, 1,
                    { steps in
                        steps?.assumingMemoryBound(to: Int.self).pointee += 1
                        return 0
                    }, steps)
                defer { sqlite3_progress_handler(database.handle, 0, nil, nil) }
                return try database.rebuildableIndexes()
            }
            #expect(names == stride(from: 0, to: tables, by: 2).map { "i\($0)" })
            return steps
        }
        #expect(try steps(tables: 100) < 5 * steps(tables: 25))
    }
}
