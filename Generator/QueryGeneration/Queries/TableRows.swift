/// The structs of the tables and views that statements return whole, or that their annotations name.
struct TableRows {
    /// The result of `SELECT *`.
    private struct Row {
        var table: Schema.Table
        var type: String
        var columns: [QueryFunction.Column]
        /// The origin of each column, or `nil` for a VIRTUAL one, which a write computes from its parameters.
        var origins: [Provenance?]
    }

    /// The stored columns from which a result comes, and the last step of its calculation.
    private struct Provenance: Equatable {
        var columns: [Int]
        var operations: Set<String>

        init(_ value: Value, _ flow: DataFlow) {
            self.columns = flow.leaves(of: value.sortedSources) { _ in true }.compactMap(\.column)
            self.operations = Set(value.sortedSources.filter { $0.column == nil }.map(flow.operation))
        }
    }

    /// The types that generated code needs, whichever columns it has.
    private static let needed: [String] = [
        "Migrations", "DqliteRecord", "DqliteCodableRecord", "DqliteHashableRecord", "String", "Int", "Codable",
        "Hashable", "Identifiable",
    ]
    /// Types of Swift and Foundation that most programs use.
    private static let common: Set<String> = [
        "Array", "Bool", "Data", "Date", "Decimal", "Decodable", "Dictionary", "Double", "Duration", "Encodable",
        "Equatable", "Error", "Float", "Int64", "Optional", "Range", "Result", "Sendable", "Sequence", "Set", "Task",
        "UInt8", "URL", "UUID", "Void",
    ]

    private let settings: Configuration
    private let analyzer: QueryAnalyzer
    /// The tables, by their names in lowercase.
    private let tables: [String: Schema.Table]
    private var rows: [String: Row] = [:]
    /// The rows that statements use, by type.
    private var used: [String: Row] = [:]
    /// The types of the other rows.
    private var otherTypes: Set<String> = []

    init(_ settings: Configuration, _ analyzer: QueryAnalyzer, _ diagnostics: inout Diagnostics) {
        for setting in settings.tables {
            guard let file = settings.file else { break }
            do throws(Mistake) {
                _ = try analyzer.schema.table(setting.table, at: setting.offset)
                guard Self.common.contains(setting.type) else { continue }
                diagnostics.warning(
                    file, setting.offset,
                    "this struct hides Swift's \(setting.type) in your whole module; choose another name")
            } catch {
                diagnostics.error(file, error.offset, error.message)
            }
        }
        // The statements' own analyzer reports each column only once.
        self.settings = settings
        self.analyzer = QueryAnalyzer(analyzer.indexed, plain: analyzer.plain)
        self.tables = Dictionary(analyzer.schema.tables.map { ($0.name.lowercased(), $0) }) { first, _ in first }
    }

    var code: [RowCode] {
        self.used.sorted { $0.key < $1.key }.map { RowCode($0, of: $1.table, $1.columns, self.settings) }
    }

    var structs: [ChildrenCheck.Struct] {
        self.used.sorted { $0.key < $1.key }.map {
            ChildrenCheck.Struct(name: $0, columns: $1.columns, origins: Set($1.origins.flatMap { $0?.columns ?? [] }))
        }
    }

    var typeNames: Set<String> { Set(self.used.values.flatMap(\.columns).flatMap(\.type.identifiers)) }

    /// Gives the struct of a table to the result, and to each `sqlc.embed`, that has exactly its columns.
    mutating func apply(to function: inout QueryFunction, of query: Query, _ flow: DataFlow) throws(Mistake) {
        guard let ownType = function.rowType else { return }
        let sql: SQLText = query.sql
        let columns: [QueryFunction.Column] = function.columns
        // A view can have the columns of its table, so prefer what the outermost query selects from.
        func rank(_ token: Int) -> (Int, Int, Int) {
            (sql.depths[token], sql.isWord(token - 1, in: ["FROM", "JOIN", "INTO", "UPDATE"]) ? 0 : 1, token)
        }
        let tables: [Schema.Table] = sql.tokens.indices.sorted { rank($0) < rank($1) }.compactMap {
            sql.name($0).flatMap { self.tables[$0.lowercased()] }
        }
        let embedded: [String] = Set(columns.compactMap(\.group)).sorted()
        let groups: [String?] = embedded.isEmpty ? [nil] : embedded
        for group in groups where flow.results.count == columns.count {
            let indexes: [Int] = columns.indices.filter { columns[$0].group == group }
            for table in tables {
                guard let row = self.row(of: table, count: indexes.count, query.columnTypes),
                    let (order, isOptional) = Self.match(row, indexes, of: columns, flow),
                    group != nil ? order == indexes : !isOptional && query.rowType?.text ?? row.type == row.type
                else { continue }
                try self.use(row, needing: function.typeNames, at: query.nameOffset)
                guard group != nil else {
                    function.rowType = row.type
                    function.sharesRowType = true
                    function.columnOrder = order == indexes ? [] : order
                    return
                }
                for (index, own) in zip(indexes, row.columns) {
                    // The conformances of the statement's row depend on these types.
                    let canBeNull: Bool = own.type.isOptional || isOptional && own.type.name != SwiftType.value.name
                    function.columns[index].type = own.type
                    function.columns[index].type.isOptional = canBeNull
                    function.columns[index].table = ValueType(
                        SwiftType(name: row.type, classes: .none), isOptional: isOptional)
                }
                break
            }
        }
        self.otherTypes.insert(ownType)
        if let row = self.used[ownType] { throw Self.conflict(row, at: query.rowType?.offset ?? query.nameOffset) }
    }

    /// Adds the structs that only annotations name. Call this after the last statement, whose row could have the name.
    ///
    /// A program can have its own `LineRecord`, so a default name counts only in `DqliteChildren<LineRecord>`.
    mutating func addAnnotated(in queries: [Query]) {
        let own = self.otherTypes.union(Self.needed + self.settings.columns.map(\.type.name))
        let types = self.analyzer.schema.tables.filter { !$0.isInternal }.map { ($0, self.typeName(of: $0)) }
        for query in queries {
            for annotation in query.columnTypes + query.parameterTypes {
                let names = ValueType(annotation.type.applied(to: .value), isOptional: false).identifiers
                for (table, type) in types {
                    guard names.contains(type), self.used[type] == nil, !own.contains(type),
                        names.contains("DqliteChildren") || self.settings.tables.contains(where: { $0.type == type })
                    else { continue }
                    let count = self.analyzer.schema.visibleColumns(of: table).count
                    self.used[type] = self.row(of: table, count: count, query.columnTypes)
                }
            }
        }
    }

    // MARK: Records

    var schema: Schema { self.analyzer.schema }

    /// The structs that tables and views would have.
    var allStructs: Set<String> { Set(self.schema.tables.filter { !$0.isInternal }.map(self.typeName)) }

    func table(ofStruct type: String) -> Schema.Table? { self.used[type]?.table }

    func knownProperties(of type: String) -> [QueryFunction.Column]? { self.used[type]?.columns }

    /// Generates one of ``allStructs``, and returns its properties.
    mutating func properties(of type: String, preferring own: Schema.Table? = nil, at offset: Int) throws(Mistake)
        -> [QueryFunction.Column]
    {
        guard let table = own ?? self.schema.tables.first(where: { self.typeName(of: $0) == type }),
            let row = self.row(of: table, count: self.schema.visibleColumns(of: table).count, [])
        else {
            throw Mistake(offset, "the types of \(type) are not known; write a statement that selects its rows first")
        }
        try self.use(row, needing: [], at: offset)
        return row.columns
    }

    /// The name of a table in those of its functions: that of a chosen struct, or else its own.
    func noun(of table: Schema.Table) -> String {
        let setting = self.settings.tables.last { $0.table.lowercased() == table.name.lowercased() }?.type
        let name = setting.map { $0.hasSuffix("Record") && $0 != "Record" ? String($0.dropLast(6)) : $0 } ?? table.name
        return SwiftName.variable(name) ?? SwiftName.variable("table " + name) ?? "table"
    }

    func typeName(of table: Schema.Table) -> String {
        // The suffix keeps the struct from hiding a type such as `Task`, and from being the row of a statement.
        let name: String = SwiftName.variable(table.name) ?? SwiftName.variable("table " + table.name) ?? "table"
        let setting: String? = self.settings.tables.last { $0.table.lowercased() == table.name.lowercased() }?.type
        return setting ?? SwiftName.type(name) + "Record"
    }

    /// Returns the index for each column of a table's row, and whether the row can be missing. Returns `nil` if the
    /// columns at the indexes are not those of the row.
    private static func match(_ row: Row, _ indexes: [Int], of columns: [QueryFunction.Column], _ flow: DataFlow)
        -> (order: [Int], isOptional: Bool)?
    {
        var indexes: [Int] = indexes
        if indexes.map({ columns[$0].key }) != row.columns.map(\.key) {
            // Only names in ASCII identify a column whatever their case. Other names must be in the order of the table.
            guard row.columns.allSatisfy({ !$0.key.isEmpty && $0.key.allSatisfy(\.isASCII) }) else { return nil }
            indexes = row.columns.compactMap { own in
                indexes.first { columns[$0].key.lowercased() == own.key.lowercased() }
            }
            guard Set(indexes).count == row.columns.count else { return nil }
        }
        for (index, (own, origin)) in zip(indexes, zip(row.columns, row.origins)) {
            guard origin == nil || origin == Provenance(flow.results[index], flow),
                self.canUse(own.type, for: columns[index], isStored: origin?.operations.isEmpty == true)
            else { return nil }
        }
        let canBeNull: [Bool] = indexes.map {
            columns[$0].type.name == SwiftType.value.name
                ? flow.results[$0].classes.canBeNull : columns[$0].type.isOptional
        }
        if zip(canBeNull, row.columns).contains(where: {
            $0 && !$1.type.isOptional && $1.type.name != SwiftType.value.name
        }) {
            return canBeNull.contains(false) ? nil : (indexes, true)
        }
        let canBeMissing: Bool = indexes.contains { flow.results[$0].sources?.canBeMissing == true }
        return (indexes, columns[indexes[0]].group != nil && !canBeNull.contains(false) && canBeMissing)
    }

    /// Returns `true` if a result can have the type of a table's column. The analysis can lose that type, for example
    /// in a temporary table.
    private static func canUse(_ type: ValueType, for result: QueryFunction.Column, isStored: Bool) -> Bool {
        if result.choosesNull { return result.type == type }
        if result.type.name == type.name, result.type.form == type.form { return true }
        // With another kind of number, code such as `row.price / 2 > 50` would compile, and mean something else.
        let numbers: Set<String> = ["Int", "Double", "Float", "Decimal"]
        return isStored && !result.isAnnotated && !numbers.isSuperset(of: [type.name, result.type.name])
    }

    /// Returns the row of a table if it has this number of columns.
    private mutating func row(of table: Schema.Table, count: Int, _ annotations: [Query.TypeAnnotation]) -> Row? {
        let columns: [Schema.Column] = self.analyzer.schema.visibleColumns(of: table)
        guard columns.count == count else { return nil }
        if let known = self.rows[table.name] { return known }
        var ignored = Diagnostics()
        var query = Query(
            name: "all", nameOffset: 0, command: .many, commandName: ":many", commandOffset: 0, allowsScan: true,
            sql: SQLText("SELECT * FROM " + table.name.enclosed(in: "\"")))
        var result: (function: QueryFunction, flow: DataFlow)? = try? self.analyzer.analyze(query, &ignored)
        if result == nil {
            // A view that computes amounts needs annotations, which its first statement provides.
            let names: [String?] = columns.flatMap { [$0.name, SwiftName.variable($0.name)] }
            query.columnTypes = annotations.filter { names.contains($0.name) }
            result = try? self.analyzer.analyze(query, &ignored)
        }
        guard let (function, flow) = result, flow.results.count == count else { return nil }
        self.rows[table.name] = Row(
            table: table, type: self.typeName(of: table), columns: function.columns,
            origins: zip(columns, flow.results).map { $0.isStored ? Provenance($1, flow) : nil })
        return self.rows[table.name]
    }

    private mutating func use(_ row: Row, needing types: [String], at offset: Int) throws(Mistake) {
        let needed: [String] = Self.needed + types + self.settings.columns.map(\.type.name)
        guard self.used[row.type]?.table.name ?? row.table.name == row.table.name, !self.otherTypes.contains(row.type),
            !needed.contains(row.type)
        else { throw Self.conflict(row, at: offset) }
        self.used[row.type] = row
    }

    private static func conflict(_ row: Row, at offset: Int) -> Mistake {
        Mistake(
            offset,
            "\(row.type) is the struct of \(row.table.name), and also another type; rename one of them, as with "
                + "\"table: \(ColumnExpansion.quoted(row.table.name, in: "\"")) NAME\" in queries.conf")
    }
}
