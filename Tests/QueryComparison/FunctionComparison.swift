import CSQLite
import TestSupport

@testable import QueryGeneration

/// Compares what generated functions send with their original statements.
struct FunctionComparison {
    let analyzer: QueryAnalyzer
    let databases: [Database]
    var random: SeededRandom
    private(set) var count = 0
    private(set) var contradictions: [String] = []

    init(analyzer: QueryAnalyzer, databases: [Database], random: SeededRandom) {
        self.analyzer = analyzer
        self.databases = databases
        self.random = random
    }

    private func function(_ sql: String, returnsRows: Bool) throws(Mistake) -> QueryFunction {
        let text = "/* name: statement \(returnsRows ? ":many" : ":exec") */\n-- scan: ok\n\(sql);"
        var diagnostics = Diagnostics()
        var parser = QueryFileParser(SourceFile(path: "", text: text))
        guard let query = parser.parse(&diagnostics).first else { throw Mistake(0, "\(diagnostics.list)") }
        return try self.analyzer.function(for: query, &diagnostics)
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
    mutating func compareEffects(of statement: String) {
        let tokens = SQLText(statement)
        let chosen = tokens.tokens.filter { ($0.kind == .number || $0.kind == .string) && self.random.chance(40) }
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
        let function: QueryFunction
        do { function = try self.function(sql, returnsRows: original.columnCount > 0) } catch {
            // SQLite can compare a parameter with columns of several types. The author must then choose one.
            if !error.message.contains("choose one with") { self.contradictions.append("\(error.message): \(sql)") }
            return
        }
        guard case .text(let text, let indexes) = function.pieces[0] else { return }
        self.count += 1
        // A caller passes a named parameter by its label, and the others in the order of their numbers.
        let sent = indexes.map { function.parameters[$0] }.map { parameter in
            arguments[style.hasSuffix("p") ? Int(parameter.name.dropFirst())! - 1 : parameter.position]
        }
        let bound = arguments.indices.map { index in
            arguments[original.parameterName(index + 1).map { Int($0.dropFirst(style.count))! - 1 } ?? index]
        }
        for database in self.databases
        where self.effects(text, sent, in: database) != self.effects(sql, bound, in: database) {
            return self.contradictions.append("\(text) with \(sent) differs from \(sql) with \(bound)")
        }
    }

    /// Returns the result of a statement and the content of the tables afterwards, and restores the database.
    private func effects(_ sql: String, _ literals: [String], in database: Database) -> [[String]] {
        try? database.run("BEGIN")
        defer { try? database.run("ROLLBACK") }
        let tables = self.analyzer.schema.tables.map { "SELECT * FROM \($0.name)" }
        return [Self.rows(sql, literals, database)] + tables.map { Self.rows($0, [], database) }
    }

    private static func rows(_ sql: String, _ literals: [String], _ database: Database) -> [String] {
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
        var rows: [String] = []
        while true {
            let code = sqlite3_step(statement)
            guard code == SQLITE_ROW else { return rows + ["code \(code)"] }
            rows += (0..<sqlite3_column_count(statement)).map { column in
                let type = sqlite3_column_type(statement, column)
                let bytes = sqlite3_column_blob(statement, column)
                let count = Int(sqlite3_column_bytes(statement, column))
                return "\(type) \(Array(UnsafeRawBufferPointer(start: bytes, count: count)))"
            }
        }
    }
}
