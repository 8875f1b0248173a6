import CDqliteSQLite
import TestSupport

@testable import QueryGeneration

/// Compares what generated functions send with their original statements.
struct FunctionComparison {
    let analyzer: QueryAnalyzer
    private let databases: [Database]
    private var random: SeededRandom
    private(set) var count = 0
    private(set) var sortings = 0
    private(set) var unproven: [String] = []
    private(set) var contradictions: [String] = []

    init(_ empty: Database, _ schema: Schema, databases: [Database], random: SeededRandom) throws {
        self.analyzer = try QueryAnalyzer(database: empty, schema: schema)
        self.databases = databases
        self.random = random
    }

    /// Generates a function. It may compare values of any types.
    private func function(_ sql: String, returnsRows: Bool) throws(Mistake) -> QueryFunction {
        let text = "/* name: statement \(returnsRows ? ":many" : ":exec") */\n-- scan: ok\n\(sql);"
        var diagnostics = Diagnostics()
        let file = SourceFile(path: sql, text: text)
        ErrorOutput.begin(file, at: 0)
        var parser = QueryFileParser(file)
        guard let query = parser.parse(&diagnostics).first else { throw Mistake(0, "\(diagnostics.list)") }
        let inference = self.analyzer.inference(for: query).types
        _ = self.analyzer.schema.failures.take()
        let function: QueryFunction = try inference.function(for: query, &diagnostics)
        guard let failure = self.analyzer.schema.failures.take().first else { return function }
        throw Mistake(0, "the analysis fails, because " + failure.reason)
    }

    /// Returns the function of a valid statement, or `nil` if the generator rejects it.
    mutating func validFunction(for sql: String, returnsRows: Bool) -> QueryFunction? {
        do throws(Mistake) {
            return try self.function(sql, returnsRows: returnsRows)
        } catch {
            if error.isUnproven { self.unproven.append(sql) } else { self.report(error, sql) }
            return nil
        }
    }

    /// Checks that the types of a statement stay if its ORDER BY clauses are removed, or if it gets one.
    mutating func compareSorting(of sql: String, _ function: QueryFunction) {
        var other = sql.replacing(/\/\*<\*\/.*?\/\*>\*\//, with: "")
        if other == sql { other += " ORDER BY \(self.random.below(max(1, function.columns.count)) + 1) DESC" }
        guard !function.columns.isEmpty, let changed = try? self.function(other, returnsRows: true) else { return }
        self.sortings += 1
        if changed.columns.map(\.type) != function.columns.map(\.type) {
            self.contradictions.append("the types of \(sql) differ from those of \(other)")
        }
    }

    /// Removes, repeats, or replaces a token. The generator must reject the result, or keep its meaning.
    mutating func damage(_ statement: String) {
        let sql = SQLText(statement)
        let (chosen, other) = (self.random.below(sql.count), sql.text(self.random.below(sql.count)))
        let new = ["", other, other + " " + sql.text(chosen), "*", "?", "(\(sql.text(chosen)))"][self.random.below(6)]
        let damaged = sql.text { $0 == chosen ? " \(new) " : nil }
        guard let function = try? self.function(damaged, returnsRows: true), function.parameters.isEmpty,
            case .text(let text, _) = function.pieces[0]
        else { return }
        self.compare(text, [], with: damaged, [])
    }

    /// Checks that stored parameters and returned columns have the names and types of their columns.
    mutating func compareTypes(of table: RandomSchema.Table) {
        let columns = table.columns.filter { !$0.isGenerated }
        let types: [ValueKind: String] = [
            .integer: "Int", .real: "Double", .text: "String", .blob: "[UInt8]",
            .condition: table.isStrict ? "Int" : "Bool",
        ]
        let expected = columns.map { "\($0.name): \(types[$0.kind]!)\($0.isNotNull ? "" : "?")" }
        let names = columns.map(\.name).joined(separator: ", ")
        for change in [
            "INSERT INTO \(table.name) (\(names)) VALUES (\(columns.map { _ in "?" }.joined(separator: ", ")))",
            "UPDATE \(table.name) SET \(columns.map { "\($0.name) = ?" }.joined(separator: ", "))",
        ] {
            var function: QueryFunction?
            do { function = try self.function("\(change) RETURNING \(names)", returnsRows: true) } catch {
                self.contradictions.append("\(error.message): \(change)")
                continue
            }
            let parameters = function?.parameters.map { "\($0.name): \($0.type.spelled)" } ?? []
            let results = function?.columns.map { "\($0.name): \($0.type.spelled)" } ?? []
            // Some versions of SQLite return all integers as REAL if the first column of the table is REAL.
            guard parameters != expected || (results != expected && columns[0].kind != .real) else { continue }
            self.contradictions.append("expected \(expected), but found \(parameters) and \(results): \(change)")
        }
    }

    /// Replaces some literals with parameters in a random style. Then runs this statement and the SQL of its function
    /// with the same arguments, and compares the results and all tables.
    mutating func compareEffects(of statement: String, _ indexes: inout IndexComparison) {
        let tokens = SQLText(statement)
        let share = [0, 40, 40][self.random.below(3)]
        let chosen = tokens.tokens.filter { ($0.kind == .number || $0.kind == .string) && self.random.chance(share) }
        let style = ["", "?", "$", ":p", "@p"].randomElement(using: &self.random)!
        let numbers = style.isEmpty ? Array(chosen.indices) : chosen.indices.shuffled(using: &self.random)
        var (sql, end, arguments) = ("", 0, Array(repeating: "", count: chosen.count))
        for (token, number) in zip(chosen, numbers) {
            sql += tokens.file.text(end..<token.range.lowerBound) + (style.isEmpty ? "?" : "\(style)\(number + 1)")
            arguments[number] = tokens.file.text(token.range)
            end = token.range.upperBound
        }
        sql += tokens.file.text(end..<tokens.file.bytes.count)
        guard let original = try? self.databases[0].prepare(sql) else { return }
        indexes.compare(sql)
        let function: QueryFunction
        do { function = try self.function(sql, returnsRows: original.columnCount > 0) } catch {
            // SQLite can compare a parameter with columns of several types. The author must then choose one.
            if !error.message.contains("choose one with") { self.report(error, sql) }
            return
        }
        guard case .text(let text, let positions) = function.pieces[0] else { return }
        // A caller passes a named parameter by its label, and the others in the order of their numbers.
        let sent = positions.map { function.parameters[$0] }.map { parameter in
            arguments[style.hasSuffix("p") ? Int(parameter.name.dropFirst())! - 1 : parameter.position]
        }
        let bound = arguments.indices.map { index in
            arguments[original.parameterName(index + 1).map { Int($0.dropFirst(style.count))! - 1 } ?? index]
        }
        self.compare(text, sent, with: sql, bound)
    }

    private mutating func compare(_ text: String, _ sent: [String], with sql: String, _ bound: [String]) {
        self.count += 1
        for database in self.databases
        where self.effects(text, sent, in: database) != self.effects(sql, bound, in: database) {
            return self.contradictions.append("\(text) with \(sent) differs from \(sql) with \(bound)")
        }
    }

    private mutating func report(_ mistake: Mistake, _ sql: String) {
        self.contradictions.append("\(mistake.message): \(sql)")
    }

    /// Returns the result of a statement and the content of the tables afterwards, and restores the database.
    private func effects(_ sql: String, _ literals: [String], in database: Database) -> [[[UInt8]]] {
        try? database.run("BEGIN")
        defer { try? database.run("ROLLBACK") }
        let changes = sqlite3_total_changes(database.connection)
        let result = Self.rows(sql, literals, database)
        guard sqlite3_total_changes(database.connection) != changes else { return [result] }
        let tables = self.analyzer.schema.tables.filter { !$0.isView }
        return [result] + tables.map { Self.rows("SELECT * FROM \($0.name)", [], database) }
    }

    /// Returns the type and the bytes of each value that a statement returns, followed by its result code.
    static func rows(_ sql: String, _ literals: [String], _ database: Database) -> [[UInt8]] {
        var statement: OpaquePointer?
        var values: OpaquePointer?
        sqlite3_prepare_v2(database.connection, sql, -1, &statement, nil)
        sqlite3_prepare_v2(
            database.connection, "SELECT \((literals + ["0"]).joined(separator: ", "))", -1, &values, nil)
        defer { for statement in [statement, values] { sqlite3_finalize(statement) } }
        sqlite3_step(values)
        for index in 0..<Int32(literals.count) {
            sqlite3_bind_value(statement, index + 1, sqlite3_column_value(values, index))
        }
        var rows: [[UInt8]] = []
        while true {
            let code = sqlite3_step(statement)
            guard code == SQLITE_ROW else { return rows + [[UInt8(code)]] }
            rows += (0..<sqlite3_column_count(statement)).map { column in
                let type = sqlite3_column_type(statement, column)
                let bytes = sqlite3_column_blob(statement, column)
                let count = Int(sqlite3_column_bytes(statement, column))
                return [UInt8(type)] + UnsafeRawBufferPointer(start: bytes, count: count)
            }
        }
    }
}

extension Mistake {
    /// Whether the generator asks the author to name the columns.
    fileprivate var isUnproven: Bool { self.message.contains("by name") }
}
