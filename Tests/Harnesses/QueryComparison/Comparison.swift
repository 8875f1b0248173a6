import CDqliteSQLite
import TestSupport

@testable import QueryGeneration

/// Runs random statements, and compares their results with the types and the SQL of their generated functions.
struct Comparison {
    private(set) var statements = 0
    /// The number of statements with `*`.
    private(set) var statementsWithStar = 0
    private(set) var rejected = 0
    /// The number of statements whose generated SQL was compared with the original.
    private(set) var functions = 0
    /// The number of statements whose types were compared with those of another order.
    private(set) var sortings = 0
    /// The number of statements that were also generated without the indexes.
    private(set) var withoutIndexes = 0
    /// The number of statements whose functions omit optional filters.
    private(set) var withFilters = 0
    /// The number of statements whose functions choose their order.
    private(set) var withOrders = 0
    /// Valid statements for which the generator asks the author to name the columns.
    private(set) var unproven: [String] = []
    /// The number of columns without NULL. This and the next three counters include only results with at least 40 rows.
    private(set) var neverNull = 0
    private(set) var optionalWithoutNeed = 0
    private(set) var ofOneType = 0
    private(set) var untypedWithoutNeed = 0
    private(set) var contradictions: [String] = []
    /// Columns whose inferred type is correct, but more general than the results.
    private(set) var imprecise: [String] = []

    /// Whether to print each schema and each valid statement.
    private let isVerbose: Bool

    private let filtersPerSchema: Int

    init(isVerbose: Bool, filtersPerSchema: Int) {
        self.isVerbose = isVerbose
        self.filtersPerSchema = filtersPerSchema
    }

    /// Creates a schema from a seed, fills several databases, and runs statements on all of them.
    mutating func run(seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        let definition = RandomSchema(using: &random)
        let empty = Database()
        FunctionCall.declareVariadic(in: empty)
        for sql in definition.definitions { try empty.run(sql) }
        if self.isVerbose { print("seed \(seed): schema: \(definition.definitions.joined(separator: "; "));") }
        let schema = try Schema(empty, types: TypeMap())
        // Use many databases, because a column may contain NULL in only a few of them.
        let databases = try (0..<24).map { _ in
            let database = Database()
            for sql in definition.definitions + definition.rows(using: &random) { try database.run(sql) }
            // Interrupt joins of many tables, and endless recursions.
            sqlite3_progress_handler(database.connection, 20_000, { _ in 1 }, nil)
            return database
        }
        var (writer, joins) = (RandomStatement(definition, random), RandomJoin(definition, empty, random))
        var indexes = try IndexComparison(definition, indexed: empty, schema)
        indexes.compareSearches(of: definition, using: &random)
        var functions = try FunctionComparison(empty, schema, databases: Array(databases.prefix(4)), random: random)
        for table in definition.tables { functions.compareTypes(of: table) }
        for index in 0..<40 {
            let hasStar = !index.isMultiple(of: 2)
            let sql = hasStar ? joins.statement() : writer.statement()
            // The analysis of a long program takes as long as that of a hundred others.
            var instructions = 0
            try? empty.rows("EXPLAIN " + sql) { _ in instructions += 1 }
            if instructions > 200, !random.once(in: 20) { continue }
            functions.damage(sql)
            guard let statement = try? empty.prepare(sql) else {
                self.rejected += 1
                continue
            }
            self.statements += 1
            if hasStar { self.statementsWithStar += 1 }
            if self.isVerbose { print("seed \(seed): statement: \(sql)") }
            guard let function = functions.validFunction(for: sql, returnsRows: statement.columnCount > 0) else {
                continue
            }
            let (seen, rows) = self.compare(sql, function, databases, "seed \(seed)")
            // The joins with `*` repeat their columns, and many of these come from JSON, which can have any type.
            if rows >= 40, !hasStar { self.measurePrecision(of: function, seen, sql, "seed \(seed)") }
            functions.compareSorting(of: sql, function)
            functions.compareEffects(of: sql, &indexes)
        }
        var filters = FilterComparison(
            definition, functions.analyzer, databases: Array(databases.prefix(6)), random: random)
        for _ in 0..<self.filtersPerSchema { filters.compare(choosingOrder: false) }
        self.withFilters += filters.count
        self.contradictions += filters.contradictions.map { "seed \(seed): \($0)" }
        try self.compareOrders(seed: seed, using: &random)
        self.functions += functions.count
        self.sortings += functions.sortings
        self.withoutIndexes += indexes.count
        self.unproven += functions.unproven.map { "seed \(seed): needs names: \($0)" }
        self.contradictions += (functions.contradictions + indexes.contradictions).map { "seed \(seed): \($0)" }
    }

    /// Compares chosen orders on a schema of their own, because its collations add ties to other statements.
    private mutating func compareOrders(seed: UInt64, using random: inout SeededRandom) throws {
        let definition = RandomSchema(using: &random, hasCollations: true)
        let databases = try (0..<7).map { index in
            let database = Database()
            for sql in definition.definitions + (index == 0 ? [] : definition.rows(using: &random)) {
                try database.run(sql)
            }
            return database
        }
        FunctionCall.declareVariadic(in: databases[0])
        let analyzer = try QueryAnalyzer(database: databases[0], schema: Schema(databases[0], types: TypeMap()))
        var orders = FilterComparison(definition, analyzer, databases: Array(databases.dropFirst()), random: random)
        for _ in 0..<self.filtersPerSchema { orders.compare(choosingOrder: true) }
        self.withFilters += orders.count
        self.withOrders += orders.orders
        self.contradictions += orders.contradictions.map { "seed \(seed): \($0)" }
    }

    /// - Returns: The storage classes in each column, and the number of rows.
    private mutating func compare(
        _ sql: String, _ function: QueryFunction, _ databases: [Database], _ name: String
    ) -> (seen: [StorageClasses], rows: Int) {
        var seen = Array(repeating: StorageClasses.none, count: function.columns.count)
        var rows = 0
        for database in databases {
            try? database.run("BEGIN")
            // An error while reading rows, such as an overflow, ends only the result from this database.
            try? database.rows(sql) { row in
                rows += 1
                for index in seen.indices { seen[index] = seen[index] | StorageClasses(sqlite: row.type(index)) }
            }
            try? database.run("ROLLBACK")
        }
        for (index, column) in function.columns.enumerated() where !seen[index].isSubset(of: column.type.classes) {
            self.contradictions.append(
                "\(name): column \(index + 1) is \(column.type.spelled), "
                    + "but contains \(seen[index].names): \(sql)")
        }
        return (seen, rows)
    }

    private mutating func measurePrecision(
        of function: QueryFunction, _ seen: [StorageClasses], _ sql: String, _ name: String
    ) {
        for (index, column) in function.columns.enumerated() {
            if !seen[index].canBeNull {
                self.neverNull += 1
                if column.type.isOptional {
                    self.optionalWithoutNeed += 1
                    self.imprecise.append("\(name): column \(index + 1) was never NULL: \(sql)")
                }
            }
            if seen[index].notNull.bits.nonzeroBitCount == 1 {
                self.ofOneType += 1
                if column.type.name == SwiftType.value.name {
                    self.untypedWithoutNeed += 1
                    self.imprecise.append("\(name): column \(index + 1) was always \(seen[index].names): \(sql)")
                }
            }
        }
    }
}

extension ValueType {
    /// The storage classes that the type can decode.
    fileprivate var classes: StorageClasses {
        let classes: [String: StorageClasses] = [
            "Int": .integer, "Bool": .integer, "Double": .number, "String": .text, "[UInt8]": .blob,
            "DqliteValue": .any,
        ]
        return classes[self.name, default: .none] | (self.isOptional ? .null : .none)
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
