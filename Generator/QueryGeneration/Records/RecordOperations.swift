/// The operations that `-- record:` gives a table.
///
/// Each is first written as SQL with all its columns, and analyzed like a statement of a query file. That gives the
/// types of its values, its findings, and the statement for the release check. ``RecordCode`` then sends only the
/// columns that a call needs.
struct RecordOperations {
    /// A column that a statement can write.
    struct Field {
        let column: Schema.Column
        /// The property of the record.
        let property: QueryFunction.Column
        /// The type with which a statement binds its value.
        var type: ValueType

        var sql: String { ColumnExpansion.quoted(self.column.name) }
    }

    /// Analyzes a statement, and reports its findings.
    typealias Analysis = (Query) throws(Mistake) -> QueryFunction

    let table: Schema.Table
    /// The name of the table's struct.
    let type: String
    /// The name in those of the functions, such as `flag`.
    let noun: String
    let key: TableKey
    private(set) var fields: [Field] = []
    /// The list of the record's columns in SQL.
    let columns: String
    let overridesConflicts: Bool
    private(set) var insertRunsTriggers = false
    private(set) var updateRunsTriggers = false
    /// The functions that find a row by a key.
    private(set) var finders: [QueryFunction] = []
    /// The statements that write, as far as the release check needs them.
    private(set) var writes: [QueryFunction] = []

    private let line: RecordLine
    private let keys: [TableKey]
    private let catalog: Catalog

    var name: String { ColumnExpansion.quoted(self.table.name) }
    var rowID: String? { self.catalog.schema.nameOfRowID(in: self.table) }
    var nameOfInsert: String { "insert" + SwiftName.type(self.noun) }

    init(_ line: RecordLine, in catalog: Catalog, _ tables: TableRows) throws(Mistake) {
        let table = try catalog.schema.table(line.table, at: line.offset)
        let remedy = "write its statements in SQL"
        guard !table.isView, !table.isVirtual, !table.isInternal else {
            let kind = table.isView ? "a view" : table.isVirtual ? "a virtual table" : "a table of SQLite"
            throw Mistake(line.offset, "\(table.name) is \(kind), and a record needs an ordinary table; \(remedy)")
        }
        self.keys = TableKey.all(of: table, in: catalog)
        guard let key = self.keys.first else {
            let isIgnored = catalog.schema.columns[table.columns].contains { $0.keyPosition > 0 }
            throw Mistake(
                line.offset,
                isIgnored
                    ? "a part of the key of \(table.name) is ignored, so a record cannot find its row; \(remedy)"
                    : "\(table.name) has no primary key, by which a record could find its row; add one, or \(remedy)")
        }
        self.line = line
        self.catalog = catalog
        self.table = table
        self.key = key
        self.type = tables.typeName(of: table)
        self.noun = tables.noun(of: table)
        // `ReturnedColumns.protect` explains the plus sign.
        self.columns = catalog.schema.visibleColumns(of: table).map { "+" + ColumnExpansion.quoted($0.name) }
            .joined(separator: ", ")
        self.overridesConflicts =
            catalog.database.definition(named: table.name).map { sql in
                sql.tokens.indices.contains { sql.isWord($0, "ON") && sql.isWord($0 + 1, "CONFLICT") }
            } ?? false
    }

    /// - Parameter properties: The properties of the table's struct.
    mutating func analyze(properties: [QueryFunction.Column], with analysis: Analysis) throws(Mistake) {
        let all = Array(zip(self.catalog.schema.visibleColumns(of: self.table), properties))
        func parameter(_ column: Schema.Column) -> String { ":" + all.first { $0.0.name == column.name }!.1.name }
        let (name, suffix) = (self.name, SwiftName.type(self.noun))
        for key in self.keys {
            var query = self.query(self.noun, .optional, "SELECT * FROM \(name) WHERE \(key.condition(parameter))")
            query.rowType = SourceFile.Word(text: self.type, offset: 0)
            query.documentation = ["Returns the row of `\(self.table.name)` with this key, or `nil` if there is none."]
            self.finders.append(try analysis(query))
        }
        self.fields = all.filter { !$0.0.isGenerated }.map { Field(column: $0, property: $1, type: $1.type) }
        func insert(_ fields: [Field]) -> String {
            let (columns, values) = (fields.map(\.sql), fields.map { parameter($0.column) })
            let rest = "(\(columns.joined(separator: ", "))) VALUES (\(values.joined(separator: ", ")))"
            return "INSERT INTO \(name) \(fields.isEmpty ? "DEFAULT VALUES" : rest)"
        }
        let row = self.key.condition(parameter)
        let assignments = self.fields.map { "\($0.sql) = \(parameter($0.column))" }
        let update = "UPDATE \(name) SET \(assignments.joined(separator: ", ")) WHERE \(row)"
        self.insertRunsTriggers = self.runsTriggers(insert(self.fields))
        self.updateRunsTriggers = self.runsTriggers(update)
        let statements = [
            ("insert", insert(self.fields)), ("insert", insert(self.fields.filter { !self.canOmit($0) })),
            ("update", update), ("upsert", insert(self.fields) + self.upsertClause),
            ("delete", "DELETE FROM \(name) WHERE \(row)"),
        ]
        for (verb, sql) in statements { self.writes.append(try analysis(self.query(verb + suffix, .exec, sql))) }
        // The parameter of a rowid lacks the type of a `column:` setting.
        for (index, parameter) in self.writes[0].parameters.enumerated() where !self.isRowID(self.fields[index]) {
            self.fields[index].type = parameter.type
        }
    }

    /// Returns `true` if SQLite gives a column another value than NULL when an INSERT leaves it out.
    func canOmit(_ field: Field) -> Bool {
        // Without a rowid, only the key can find the row that a trigger may have changed.
        if self.insertRunsTriggers, self.rowID == nil, self.key.contains(field.column) { return false }
        return self.isRowID(field) || field.column.defaultValue?.uppercased() ?? "NULL" != "NULL"
    }

    private func isRowID(_ field: Field) -> Bool {
        self.table.rowIDColumn.map { self.catalog.schema.columns[$0].name } == field.column.name
    }

    /// The statement of `upsert`, which binds all fields.
    var upsert: String {
        let (columns, values) = (self.fields.map(\.sql), self.fields.map { _ in "?" })
        return "INSERT\(self.overridesConflicts ? " OR ABORT" : "") INTO \(self.name) "
            + "(\(columns.joined(separator: ", "))) VALUES (\(values.joined(separator: ", ")))\(self.upsertClause)"
    }

    /// The statement of `delete`, which binds the key.
    var delete: String { "DELETE FROM \(self.name) WHERE \(self.key.condition())" }

    /// The clause that turns an INSERT of all fields into an upsert by the primary key.
    private var upsertClause: String {
        let target = self.key.columns.map { ColumnExpansion.quoted($0.name) }.joined(separator: ", ")
        let others = self.fields.filter { !self.key.contains($0.column) }.map { "\($0.sql) = excluded.\($0.sql)" }
        return " ON CONFLICT (\(target)) DO "
            + (others.isEmpty ? "NOTHING" : "UPDATE SET " + others.joined(separator: ", "))
    }

    private func query(_ name: String, _ command: Query.Command, _ sql: String) -> Query {
        Query(
            name: name, nameOffset: 0, command: command, commandName: ":" + command.rawValue, commandOffset: 0,
            allowsScan: true, keepsComparisons: true, accepted: self.line.accepted, sql: SQLText(sql))
    }

    /// Returns `true` if a statement can run a trigger, or an action of a foreign key.
    private func runsTriggers(_ sql: String) -> Bool {
        let database = self.catalog.database
        return database.withForeignKeys { database.program(of: sql) }?.contains { $0[0] == "Program" } ?? true
    }
}
