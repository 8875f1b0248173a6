/// The results and parameters of a statement, according to its bytecode.
struct StatementAnalysis {
    struct Parameter {
        /// The type, or `nil` if the analysis cannot determine it.
        var type: SwiftType?
        /// The column that the parameter is compared with or stored in.
        var column: Int?
        /// Whether the parameter is stored, all columns that receive it can be NULL, and it is compared with columns
        /// only by IS and IS NOT.
        var isNullable = false
        /// The types that the parameter's uses require, with their columns, if the types contradict each other.
        var conflict: [String] = []
    }

    struct Column: Equatable {
        var type: SwiftType
        var canBeNull: Bool
        /// The column of a table that the values come from.
        var source: Int?
    }

    private let sql: String
    private let program: [Instruction]
    private let schema: Schema

    /// Each method that gives up adds that to the schema's ``AnalysisFailures``, and returns what is known without it.
    init(_ sql: String, in database: Database, _ schema: Schema) throws(SQLError) {
        self.sql = sql
        self.schema = schema
        var program: [Instruction] = try Instruction.program(of: sql, in: database)
        // The instructions that load and save the counters of AUTOINCREMENT borrow cursor 0, which would hide the table
        // that the statement opens with it. They do not affect results or parameters, so skip them, up to their Close.
        let counters: [[Opcode]] = [
            [.openRead, .string8, .null, .rewind, .column, .ne, .rowid, .column, .addImm],
            [.openWrite, .notNull, .writesInteger, .makeRecord, .insert],
        ]
        for start in program.indices where program[start].p2 == schema.sequenceRoot {
            guard counters.contains(where: program[start...].lazy.map(\.opcode).starts(with:)) else { continue }
            for index in start..<program.count {
                if program[index].opcode == .noop { break }
                program[index].opcode = .noop
            }
        }
        self.program = program
    }

    private func interpret<Result>(_ parameters: [Relation.Field], _ run: (Interpreter) -> Result?) -> Result? {
        let interpreter = Interpreter(self.program, self.schema, parameters: parameters)
        let result: Result? = run(interpreter)
        if let reason = interpreter.failure { self.schema.failures.add(.init(sql: self.sql, reason: reason)) }
        return result
    }

    /// Determines how the statement uses its parameters.
    func parameters(count: Int) -> [Parameter] {
        var result = Array(repeating: Parameter(), count: count)
        let unknown = Array(repeating: Relation.Field(classes: .any), count: count)
        guard count > 0, let interpreter = self.run(parameters: unknown) else { return result }
        for (parameter, uses) in interpreter.uses {
            result[parameter - 1] = self.parameter(uses.sorted { $0.key < $1.key }.map(\.value))
        }
        return result
    }

    private func parameter(_ uses: [Interpreter.Use]) -> Parameter {
        let known = uses.filter { self.type($0) != .value || $0.origin.column != nil }
        guard let strength = known.map(\.strength.rawValue).max() else { return Parameter() }
        let decisive = known.filter { $0.strength.rawValue == strength }
        var result = Parameter(column: decisive.lazy.compactMap(\.origin.column).first)
        // Ignore uses in expressions, because an expression can belong to a generated column, not to the statement.
        let stores = uses.filter { $0.strength == .stored }
        let comparisons = uses.filter { $0.strength == .column && !$0.comparesNull }
        result.isNullable =
            !stores.isEmpty && stores.allSatisfy(\.classes.canBeNull) && comparisons.allSatisfy(\.checksUniqueness)
        var types: [SwiftType] = []
        var names: [String] = []
        for use in decisive {
            let type = self.type(use)
            let form: StoredForm = type.form ?? .standard
            if let same = types.firstIndex(where: { $0.name == type.name && ($0.form ?? .standard) == form }) {
                // Nodes accept a date for an INTEGER column only if its form is stated.
                if types[same].form == nil { types[same].form = type.form }
                continue
            }
            types.append(type)
            let column = use.origin.column.map { self.schema.columns[$0] }
            let suffix = type.form.map { " " + $0.rawValue } ?? ""
            names.append(type.name + suffix + (column.map { " (\($0.table).\($0.name))" } ?? ""))
        }
        if types.count == 1 {
            result.type = types[0]
        } else if types.allSatisfy({ !$0.classes.isEmpty && $0.classes.isSubset(of: .number) }),
            self.isStandard(types)
        {
            result.type = self.schema.types.type(of: .number)
        } else {
            result.conflict = names
        }
        return result
    }

    /// Returns `true` if each type is the default type of INTEGER or REAL. SQLite compares these by value.
    private func isStandard(_ types: [SwiftType]) -> Bool {
        let names = [self.schema.types.type(of: .integer).name, self.schema.types.type(of: .real).name]
        return types.allSatisfy { names.contains($0.name) }
    }

    private func type(_ use: Interpreter.Use) -> SwiftType {
        if let column = use.origin.typeColumn { return self.schema.columns[column].type }
        return use.isCondition ? .bool : self.schema.types.type(of: use.classes)
    }

    /// Determines the possible types of the result's columns.
    ///
    /// - Parameters:
    ///   - parameters: The possible values of each parameter.
    ///   - statement: The prepared statement, whose declared types are used if the bytecode cannot be analyzed.
    func columns(parameters: [Relation.Field], of statement: Statement) -> [Column] {
        if let interpreter = self.run(parameters: parameters), interpreter.columns.count == statement.columnCount {
            return interpreter.columns.enumerated().map { index, field in
                // If the analysis finds no possible row, use the declared type.
                field.classes.isEmpty ? self.declared(index, statement) : self.column(field)
            }
        }
        return (0..<statement.columnCount).map { self.declared($0, statement) }
    }

    /// Returns the indexes of the columns for which the bytecode can produce NULL.
    func nullableColumns(parameters: [Relation.Field]) -> [Int] {
        guard let interpreter = self.run(parameters: parameters) else { return [] }
        return interpreter.columns.indices.filter { interpreter.columns[$0].classes.canBeNull }
    }

    /// Returns an interpreter that has run the program, or `nil` if the bytecode cannot be analyzed.
    func run(parameters: [Relation.Field]) -> Interpreter? {
        self.interpret(parameters) { $0.run() ? $0 : nil }
    }

    /// Returns where the statement's values come from, or `nil` if the bytecode cannot be analyzed.
    func flow(parameters: [Relation.Field]) -> DataFlow? {
        self.interpret(parameters) { $0.trace() }
    }

    /// Returns the first call of a declared function with an argument of a wrong type, or `nil` if none is known.
    func wrongCall(parameters: [Relation.Field], includingSchema: Bool = false) -> (name: String, message: String)? {
        guard !self.schema.functions.isEmpty else { return nil }
        return self.run(parameters: parameters)?.wrongCall(includingSchema: includingSchema)
    }

    private func column(_ field: Relation.Field) -> Column {
        let canBeNull = field.classes.canBeNull
        if let column = field.origin.typeColumn {
            let type = self.schema.columns[column].type
            if field.classes.notNull.isSubset(of: type.classes) {
                return Column(type: type, canBeNull: canBeNull, source: field.origin.column)
            }
        }
        return Column(type: self.schema.types.type(of: field.classes), canBeNull: canBeNull)
    }

    private func declared(_ index: Int, _ statement: Statement) -> Column {
        let type = statement.declaredType(index).map { self.schema.types.type(declared: $0) }
        return Column(type: type ?? .value, canBeNull: true)
    }
}
