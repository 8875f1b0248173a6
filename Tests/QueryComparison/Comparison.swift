import TestSupport

@testable import QueryGeneration

/// Runs random statements, and compares their results with the types that the query generator infers.
struct Comparison {
    private(set) var statements = 0
    private(set) var rejected = 0
    /// The number of statements with parameters whose generated SQL was compared with the original.
    private(set) var functions = 0
    /// The number of columns without NULL. This and the next three counters include only results with at least 40 rows.
    private(set) var neverNull = 0
    private(set) var optionalWithoutNeed = 0
    private(set) var ofOneType = 0
    private(set) var untypedWithoutNeed = 0
    private(set) var contradictions: [String] = []
    /// Columns whose inferred type is correct, but more general than the results.
    private(set) var imprecise: [String] = []

    /// Creates a schema from a seed, fills several databases, and runs statements on all of them.
    mutating func run(seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        let definition = RandomSchema(using: &random)
        let empty = Database()
        FunctionCall.declareVariadic(in: empty)
        for sql in definition.definitions { try empty.run(sql) }
        let schema = try Schema(empty, types: TypeMap())
        // Use many databases, because a column may contain NULL in only a few of them.
        let databases = try (0..<24).map { _ in
            let database = Database()
            for sql in definition.definitions + definition.rows(using: &random) { try database.run(sql) }
            return database
        }
        var writer = RandomStatement(definition, random)
        var functions = FunctionComparison(
            analyzer: QueryAnalyzer(database: empty, schema: schema), databases: Array(databases.prefix(4)),
            random: random)
        for table in definition.tables { functions.compareTypes(of: table) }
        for _ in 0..<20 {
            let sql = writer.statement()
            self.compare(sql, empty, schema, databases, "seed \(seed)")
            functions.compareEffects(of: sql)
        }
        self.functions += functions.count
        self.contradictions += functions.contradictions.map { "seed \(seed): \($0)" }
    }

    private mutating func compare(
        _ sql: String, _ empty: Database, _ schema: Schema, _ databases: [Database], _ name: String
    ) {
        guard let statement = try? empty.prepare(sql), let analysis = try? StatementAnalysis(sql, in: empty, schema)
        else {
            self.rejected += 1
            return
        }
        self.statements += 1
        let columns = analysis.columns(parameters: [], of: statement)
        var seen = Array(repeating: StorageClasses.none, count: columns.count)
        var rows = 0
        for database in databases {
            try? database.run("BEGIN")
            // An error while reading rows, such as an overflow, ends only the result from this database.
            try? database.rows(sql) { row in
                rows += 1
                for index in columns.indices { seen[index] = seen[index] | StorageClasses(sqlite: row.type(index)) }
            }
            try? database.run("ROLLBACK")
        }
        for (index, column) in columns.enumerated() {
            var allowed = column.type.classes
            if column.canBeNull || column.type.includesNull { allowed = allowed | .null }
            // RETURNING can convert a REAL without a fraction to an INTEGER, which decodes as the same Double.
            if column.type.classes.intersects(.real) { allowed = allowed | .integer }
            if !seen[index].isSubset(of: allowed) {
                self.contradictions.append(
                    "\(name): column \(index + 1) is \(column.type.spelled(isOptional: column.canBeNull)), "
                        + "but contains \(seen[index].names): \(sql)")
            }
            guard rows >= 40 else { continue }
            if !seen[index].canBeNull {
                self.neverNull += 1
                if column.canBeNull {
                    self.optionalWithoutNeed += 1
                    self.imprecise.append("\(name): column \(index + 1) was never NULL: \(sql)")
                }
            }
            if seen[index].notNull.bits.nonzeroBitCount == 1 {
                self.ofOneType += 1
                if column.type == .value {
                    self.untypedWithoutNeed += 1
                    self.imprecise.append("\(name): column \(index + 1) was always \(seen[index].names): \(sql)")
                }
            }
        }
    }
}

extension StorageClasses {
    /// Creates a set that contains one storage class, from a result of `sqlite3_column_type`.
    fileprivate init(sqlite code: Int32) {
        self =
            switch code {
            case 1: .integer
            case 2: .real
            case 3: .text
            case 4: .blob
            default: .null
            }
    }

    fileprivate var names: String {
        let names: [(StorageClasses, String)] = [
            (.null, "NULL"), (.integer, "INTEGER"), (.real, "REAL"), (.text, "TEXT"), (.blob, "BLOB"),
        ]
        return names.filter { self.intersects($0.0) }.map(\.1).joined(separator: " and ")
    }
}
