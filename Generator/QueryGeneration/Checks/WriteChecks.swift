/// Finds an INSERT or an UPDATE that stores or returns other rows than it seems to.
struct WriteChecks {
    private let statement: TracedStatement
    private let assignments: Assignments
    private let database: Database
    /// A database for evaluating expressions.
    private let scratch: Database
    /// The reads and writes of the statement and its triggers.
    private let accesses: [Access]
    private var sql: SQLText { self.statement.query.sql }
    private var schema: Schema { self.statement.schema }

    /// The words with which other databases declare a column that numbers its rows.
    private static let counters: Set<Substring> = [
        "SERIAL", "SMALLSERIAL", "BIGSERIAL", "SERIAL2", "SERIAL4", "SERIAL8", "AUTO_INCREMENT", "IDENTITY",
    ]

    /// Returns `nil` for other statements.
    init?(_ statement: TracedStatement, in database: Database, scratch: Database) {
        let sql: SQLText = statement.query.sql
        guard let assignments = Assignments(sql, statement.schema, database) else { return nil }
        self.statement = statement
        self.assignments = assignments
        self.database = database
        self.scratch = scratch
        self.accesses = (try? database.accesses(of: sql.text(0..<sql.count))) ?? []
    }

    func report(_ diagnostics: inout Diagnostics) {
        let kinds: [(StatementFinding, Mistake?)] = [
            (.null, self.nullKey), (.returning, self.outdatedResult), (.subquery, self.outdatedSubquery),
        ]
        for case (let kind, let finding?) in kinds {
            diagnostics.finding(kind, in: self.statement.query, finding.offset, finding.message)
        }
    }

    // MARK: Keys

    private static func isDeclaredAsCounter(_ column: Schema.Column) -> Bool {
        column.declaredType.uppercased().split { $0.isWhitespace || $0 == "(" }.contains(where: self.counters.contains)
    }

    /// Says how a column of a key gets a value, or returns `nil` for other columns.
    static func advice(forKey column: Schema.Column, _ schema: Schema) -> String? {
        guard column.keyPosition > 0 || self.isDeclaredAsCounter(column) else { return nil }
        let hasOtherKey: Bool = schema.columns.contains {
            $0.table == column.table && $0.keyPosition > 0 && $0.name != column.name
        }
        let advice = "SQLite numbers only an INTEGER PRIMARY KEY, so give the column a value"
        guard !hasOtherKey, column.type.classes.intersects(.number) else { return advice }
        return advice + ", or rebuild the table with \"\(column.name) INTEGER PRIMARY KEY\" in a new migration"
    }

    /// Finds a key that stays NULL. SQLite allows that unless the key is the rowid or NOT NULL.
    private var nullKey: Mistake? {
        for index in self.assignments.table.columns where index != self.assignments.table.rowIDColumn {
            let column: Schema.Column = self.schema.columns[index]
            let selectsNull: Bool =
                self.assignments.isInsert && self.statement.flow.stores[index]?.classes.isOnlyNull == true
            guard !column.isDeclaredNotNull, !column.isGenerated, selectsNull || self.assignments.storesNull(in: index),
                !self.isSetByTrigger(column), let advice = Self.advice(forKey: column, self.schema)
            else { continue }
            let role: String = column.keyPosition > 0 ? "is in the primary key" : "has the type \(column.declaredType)"
            return Mistake(self.sql.offset(0), "\(column.fullName) \(role), but gets NULL; \(advice)")
        }
        return nil
    }

    private func isSetByTrigger(_ column: Schema.Column) -> Bool {
        self.accesses.contains {
            $0.kind == .update && !$0.context.isEmpty && $0.table == column.table.lowercased()
                && $0.name == column.name.lowercased()
        }
    }

    // MARK: RETURNING

    /// Finds a returned column that a trigger changes. SQLite computes RETURNING before the AFTER triggers run.
    private var outdatedResult: Mistake? {
        guard self.statement.query.command.returnsRows,
            let sent = RewriteCheck.sent(self.statement.function.pieces)?.sql,
            let start = sent.first(from: 0, depth: 0, where: { sent.isWord($0, "RETURNING") })
        else { return nil }
        // The names in a subquery can belong to another table.
        let names: [String] = sent.items(start + 1..<sent.count)
            .flatMap { item in item.prefix { !sent.isWord($0, "SELECT") } }
            .filter { sent.tokens[$0].kind != .string && !sent.isWord($0 - 1, "AS") && !sent.isSymbol($0 + 1, "(") }
            .compactMap { sent.name($0)?.lowercased() }
        let change: TriggerChange? = TriggerChange.all(
            after: self.assignments, self.accesses, self.schema, self.database
        )
        .first { names.contains(self.schema.columns[$0.column].name.lowercased()) && !self.anticipates($0) }
        guard let change else { return nil }
        let column: Schema.Column = self.schema.columns[change.column]
        let isConstant: Bool = self.isSame(change.expression, as: change.expression)
        let advice: String = isConstant ? "set it to \(change.expression) in this statement too, or " : ""
        return Mistake(
            self.sql.offset(self.sql.first(from: 0, depth: 0) { self.sql.isWord($0, "RETURNING") } ?? 0),
            "RETURNING has the value of \(column.fullName) from before the trigger \(change.trigger) sets it; "
                + "\(advice)return only other columns, and select the row afterwards in the same transaction")
    }

    /// Returns `true` if the statement itself stores the trigger's value, or one that the trigger tests for.
    private func anticipates(_ change: TriggerChange) -> Bool {
        let own: [String]? =
            change.followsInsert ? self.assignments.inserted[change.column] : self.assignments.updated[change.column]
        // A trigger that tests a column of a new row usually fills it in if it is NULL.
        if own != nil, change.testsColumn { return !change.followsInsert || !self.canStoreNull(in: change.column) }
        let values: [String] = change.followsInsert ? self.assignments.valuesInNewRows(of: change.column) : own ?? []
        return !values.isEmpty && values.allSatisfy { self.isSame($0, as: change.expression) }
    }

    /// Returns `true` if a column gets NULL or an optional parameter. The flow allows NULL for every parameter.
    private func canStoreNull(in column: Int) -> Bool {
        guard let value = self.statement.flow.stores[column], value.classes.canBeNull else { return false }
        return value.classes.isOnlyNull
            || value.sortedSources.contains { self.statement.type(of: $0)?.isOptional == true }
    }

    /// Returns `true` if two expressions need no row, and have the same value. The clock stands still in a statement.
    private func isSame(_ first: String, as second: String) -> Bool {
        SQLText(first).parameters.isEmpty && self.scratch.literal(of: "(\(first)) IS (\(second))") == "1"
    }

    // MARK: Many rows

    /// Finds a subquery among repeated values that reads what the statement writes. SQLite computes all rows first.
    private var outdatedSubquery: Mistake? {
        let sql: SQLText = self.sql
        guard self.statement.query.manyValuesOffset != nil,
            let values = sql.first(from: 0, depth: 0, where: { sql.isWord($0, "VALUES") }),
            case let group = sql.content(ofParenthesis: values + 1),
            let own = try? self.database.accesses(of: "\(sql.withClause) SELECT \(sql.text(group))")
        else { return nil }
        let read: Access? = own.first { read in
            read.kind == .read
                && self.accesses.contains {
                    $0.table == read.table
                        && ($0.kind == .insert || $0.kind == .delete || $0.kind == .update && $0.name == read.name)
                }
        }
        guard let read else { return nil }
        return Mistake(
            sql.offset(group.first { sql.isWord($0, "SELECT") } ?? values),
            "this subquery reads \(self.schema.table(read.table)?.name ?? read.table) as it was before the call, so no "
                + "row sees the earlier ones; pass the value as a parameter, or remove \"-- values: many\", and insert "
                + "the rows one by one")
    }
}
