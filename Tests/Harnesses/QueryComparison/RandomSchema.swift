import TestSupport

/// The kind of values that an expression is meant to have.
enum ValueKind: CaseIterable {
    case integer, real, text, blob, condition

    var declaredType: String {
        switch self {
        case .integer: "INTEGER"
        case .real: "REAL"
        case .text: "TEXT"
        case .blob: "BLOB"
        case .condition: "BOOLEAN"
        }
    }

    /// A STRICT table has no type for conditions.
    func declaredType(isStrict: Bool) -> String { isStrict && self == .condition ? "INTEGER" : self.declaredType }

    /// Returns a random literal. There are only a few different values, so that comparisons often succeed.
    func literal(using random: inout SeededRandom) -> String {
        switch self {
        case .integer: "\(Int.random(in: -2...4, using: &random))"
        case .real: "\(Double(Int.random(in: -4...6, using: &random)) / 2)"
        case .text: ["''", "'a'", "'b'", "'ab'", "'3'", "'2024-05-06'"].randomElement(using: &random)!
        case .blob: ["x''", "x'61'", "x'00ff'"].randomElement(using: &random)!
        case .condition: ["0", "1"].randomElement(using: &random)!
        }
    }
}

/// Tables with random columns, constraints, and indexes.
struct RandomSchema {
    struct Column {
        var name: String
        var kind: ValueKind
        var isNotNull: Bool
        var isGenerated = false
    }

    struct Table {
        var name: String
        var columns: [Column]
        var isStrict: Bool
    }

    private(set) var tables: [Table] = []
    private(set) var views: [String] = []
    private(set) var definitions: [String] = []
    /// The first key of each index, which is a column or an expression.
    private(set) var keys: [(table: String, key: String)] = []

    private let hasCollations: Bool

    /// - Parameter hasCollations: Whether many columns contain text whose order depends on their collation.
    init(using random: inout SeededRandom, hasCollations: Bool = false) {
        self.hasCollations = hasCollations
        for number in 0..<Int.random(in: 2...4, using: &random) { self.addTable("t\(number)", using: &random) }
        self.definitions.append("CREATE TABLE log (id INTEGER PRIMARY KEY AUTOINCREMENT, event TEXT NOT NULL, value)")
        for table in self.tables where random.once(in: 2) { self.addTrigger(table, using: &random) }
        for (number, query) in ["t0 ORDER BY c0 LIMIT 5", "t0 LEFT JOIN t1 USING (c0)"].enumerated()
        where random.once(in: 2) {
            self.views.append("v\(number)")
            self.definitions.append("CREATE VIEW v\(number) AS SELECT * FROM \(query)")
        }
    }

    private mutating func addTrigger(_ table: Table, using random: inout SeededRandom) {
        let event = ["INSERT", "UPDATE", "DELETE"].randomElement(using: &random)!
        let column = table.columns.randomElement(using: &random)!
        let value = "\(event == "DELETE" ? "old" : "new").\(column.name)"
        let isBefore = Bool.random(using: &random)
        let skip = isBefore ? "SELECT RAISE(IGNORE) WHERE \(value) = \(column.kind.literal(using: &random)); " : ""
        self.definitions.append(
            "CREATE TRIGGER \(table.name)_trigger \(isBefore ? "BEFORE" : "AFTER") \(event) ON \(table.name) "
                + "BEGIN \(skip)INSERT INTO log (event, value) VALUES ('\(event)', \(value)); END")
    }

    private mutating func addTable(_ name: String, using random: inout SeededRandom) {
        var columns: [Column] = []
        var definitions: [String] = []
        let isWithoutRowID = random.once(in: 5)
        let isStrict = random.once(in: 4)
        if isWithoutRowID || Bool.random(using: &random) {
            columns.append(Column(name: "id", kind: .integer, isNotNull: true))
            let option = isWithoutRowID ? " NOT NULL" : Bool.random(using: &random) ? " AUTOINCREMENT" : ""
            definitions.append("id INTEGER PRIMARY KEY" + option)
        }
        for number in 0..<Int.random(in: 1...5, using: &random) {
            let isCollated = self.hasCollations && random.once(in: 2)
            let column = Column(
                name: "c\(number)", kind: isCollated ? .text : ValueKind.allCases.randomElement(using: &random)!,
                isNotNull: Bool.random(using: &random))
            columns.append(column)
            var constraints = (column.isNotNull ? " NOT NULL" : "") + (random.once(in: 12) ? " UNIQUE" : "")
            if isCollated { constraints += " COLLATE " + ["NOCASE", "RTRIM", "BINARY"].randomElement(using: &random)! }
            definitions.append("\(column.name) \(column.kind.declaredType(isStrict: isStrict))\(constraints)")
        }
        if let source = columns.last(where: { $0.kind == .integer }), random.once(in: 5) {
            let storage = Bool.random(using: &random) ? "STORED" : "VIRTUAL"
            let place = Int.random(in: 1...columns.count, using: &random)
            columns.insert(Column(name: "g", kind: .integer, isNotNull: source.isNotNull, isGenerated: true), at: place)
            definitions.insert(
                "g INTEGER\(source.isNotNull ? " NOT NULL" : "") AS (\(source.name) + 1) \(storage)", at: place)
        }
        let options = ((isStrict ? [" STRICT"] : []) + (isWithoutRowID ? [" WITHOUT ROWID"] : [])).joined(
            separator: ",")
        self.definitions.append("CREATE TABLE \(name) (\(definitions.joined(separator: ", ")))\(options)")
        for number in 0..<Int.random(in: 0...2, using: &random) {
            let keys = columns.shuffled(using: &random).prefix(Int.random(in: 1...2, using: &random)).map {
                let forms = ["lower(X)", "length(X)", "abs(X)", "X + 1", "coalesce(X, 0)", "strftime('%Y', X)"]
                return random.once(in: 3) ? forms.randomElement(using: &random)!.replacing("X", with: $0.name) : $0.name
            }
            self.keys.append((name, keys[0]))
            let list = keys.map { $0 + (random.once(in: 4) ? " DESC" : "") }.joined(separator: ", ")
            let condition = random.once(in: 5) ? " WHERE \(keys[0]) IS NOT NULL" : ""
            self.definitions.append("CREATE INDEX \(name)_i\(number) ON \(name) (\(list))\(condition)")
        }
        self.tables.append(Table(name: name, columns: columns, isStrict: isStrict))
    }

    /// Returns statements that insert random rows, whose values have the declared types.
    func rows(using random: inout SeededRandom) -> [String] {
        let maximum = [1, 3, 10].randomElement(using: &random)!
        let nulls = [10, 40, 80].randomElement(using: &random)!
        return self.tables.flatMap { table in
            let columns = table.columns.filter { !$0.isGenerated }
            return (0..<Int.random(in: 0...maximum, using: &random)).map { _ in
                let values = columns.map { column in
                    let isNull = !column.isNotNull && random.chance(nulls)
                    if !isNull, self.hasCollations, column.kind == .text, random.once(in: 2) {
                        return ["'A'", "'B'", "'a '"].randomElement(using: &random)!
                    }
                    return isNull ? "NULL" : column.kind.literal(using: &random)
                }
                let names = columns.map(\.name).joined(separator: ", ")
                return "INSERT OR IGNORE INTO \(table.name) (\(names)) VALUES (\(values.joined(separator: ", ")))"
            }
        }
    }
}
