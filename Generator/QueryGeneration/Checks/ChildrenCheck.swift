internal import CDqliteSQLite

/// Compares the keys of each `json_object` that a result returns with the generated struct that decodes it. A migration
/// makes the struct grow, but not the list of keys.
struct ChildrenCheck {
    /// A generated struct.
    struct Struct {
        var name: String
        var columns: [QueryFunction.Column]
        /// The stored columns behind the struct of a table or view.
        var origins: Set<Int> = []
    }

    /// A call of `json_object` whose result has a type of the application.
    private struct Object {
        var query: Query
        var result: QueryFunction.Column
        var keys: [String]
        /// The stored columns from which its values come.
        var origins: Set<Int>
        /// The keys whose values JSON cannot keep, with what happens to them.
        var losses: [String]
    }

    private let source: Catalog
    private let settings: Configuration
    /// A copy whose bytecode shows the arguments of `json_object`, which the other analyses must not see.
    private var catalog: Catalog?
    private var objects: [Object] = []
    private var rows: [Struct] = []

    /// The most arguments that a function can have in every version of SQLite.
    private static let maximumArguments = 127

    init(_ source: Catalog, _ settings: Configuration) {
        self.source = source
        self.settings = settings
    }

    mutating func add(_ function: QueryFunction, of query: Query, _ flow: DataFlow) {
        if let name = function.rowType, !function.sharesRowType {
            self.rows.append(Struct(name: name, columns: function.columns))
        }
        let indexes: [Int] = zip(function.columns.indices, flow.results).filter { index, value in
            let column: QueryFunction.Column = function.columns[index]
            return column.isAnnotated && column.type.form == nil && column.type.name != "String"
                && !Self.calls(behind: value, flow).isEmpty
        }.map(\.0)
        guard !indexes.isEmpty, !query.accepted.contains(.children), let catalog = self.catalogWithArguments(),
            let flow = try? TracedStatement(function, of: query, in: catalog).flow
        else { return }
        for index in indexes where index < flow.results.count {
            for call in Self.calls(behind: flow.results[index], flow) {
                let arguments: [[Source]] = flow.operands(of: call).map(\.sortedSources)
                let keys: [String] = stride(from: 0, to: arguments.count, by: 2).compactMap {
                    let key: Instruction? = arguments[$0].count == 1 ? flow.instruction(arguments[$0][0]) : nil
                    return key?.opcode == .string8 ? key?.p4 : nil
                }
                // Only the running statement knows a computed key.
                guard !keys.isEmpty, keys.count * 2 == arguments.count else { continue }
                let origins: Set<Int> = Set(flow.leaves(of: [call]) { _ in true }.compactMap(\.column))
                let values = flow.operands(of: call).enumerated().filter { $0.offset % 2 == 1 }.map(
                    \.element.classes.notNull)
                let losses = zip(keys, values).compactMap { key, classes -> String? in
                    if classes == .blob { return "fails for the BLOB of \(Schema.quoted(key))" }
                    return classes.intersects(.real) && classes.isSubset(of: .number)
                        ? "rounds the REAL of \(Schema.quoted(key)) to 15 digits" : nil
                }
                self.objects.append(
                    Object(query: query, result: function.columns[index], keys: keys, origins: origins, losses: losses))
            }
        }
    }

    /// Reports each missing key, and values that JSON cannot keep.
    func report(tables: [Struct], _ diagnostics: inout Diagnostics) {
        for object in self.objects {
            let (query, type): (Query, String) = (object.query, object.result.type.name)
            let named: Struct? = (tables + self.rows).first { type == "DqliteChildren<\($0.name)>" }
            let child = named ?? Self.table(for: object, among: tables)
            if let loss = object.losses.first, child != nil || type.hasPrefix("DqliteChildren<") {
                diagnostics.finding(
                    .children, in: query, query.sql.offset(query.sql.firstName("json_object") ?? 0),
                    "the JSON of \(object.result.name) \(loss); write a LEFT JOIN with sqlc.embed, and name its "
                        + "table in \"-- children:\"")
            }
            guard let child else { continue }
            let condition: String = named == nil ? "if \(type) contains \(child.name), " : ""
            for column in child.columns where !object.keys.contains(where: { Self.fits($0, column) }) {
                let problem: String =
                    "\(condition)\(query.name) fails for each child, because the json_object of \(object.result.name) "
                    + "lacks the key \(Schema.quoted(column.sqlName)) of \(child.name)"
                diagnostics.finding(
                    .children, in: query, query.sql.offset(query.sql.firstName("json_object") ?? 0),
                    problem + "; add the key")
            }
        }
    }

    /// Returns the struct that a type probably contains if it may be an alias, which only Swift can resolve.
    private static func table(for object: Object, among tables: [Struct]) -> Struct? {
        guard !object.result.type.name.hasPrefix("DqliteChildren<") else { return nil }
        return tables.filter { table in
            !table.origins.isDisjoint(with: object.origins)
                && object.keys.allSatisfy { key in table.columns.contains { self.fits(key, $0) } }
        }.min { $0.columns.count < $1.columns.count }
    }

    /// Returns `true` if the client takes a key for a column. Like SQLite, it ignores only the case of ASCII.
    private static func fits(_ key: String, _ column: QueryFunction.Column) -> Bool {
        sqlite3_stricmp(key, column.sqlName) == 0
    }

    /// Returns the calls of `json_object` that make a value or the elements of its array.
    private static func calls(behind value: Value, _ flow: DataFlow) -> [Source] {
        flow.leaves(of: value.sortedSources) { ["json_group_array", "json"].contains(flow.operation($0)) }
            .filter { flow.operation($0) == "json_object" }
    }

    private mutating func catalogWithArguments() -> Catalog? {
        if let catalog = self.catalog { return catalog }
        self.catalog = try? self.source.withoutIndexes(keepsUnique: true, self.settings)
        for count in stride(from: 2, through: Self.maximumArguments, by: 2) {
            self.catalog?.database.declareFunction("json_object", argumentCount: count)
        }
        return self.catalog
    }
}
