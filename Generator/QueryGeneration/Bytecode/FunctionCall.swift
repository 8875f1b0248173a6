/// A call to a SQL function.
struct FunctionCall {
    /// The result and argument types of a function, according to SQLite's documentation.
    struct Rule {
        /// When the result is NULL.
        enum Null {
            case never
            /// If an argument is NULL.
            case withArgument
            /// If the first argument is NULL.
            case withFirst
            /// If an argument is not a number.
            case withoutNumber
            /// If an argument is NULL, and for some other arguments, such as an invalid date.
            case sometimes
        }

        /// The storage classes of the result, or `nil` if the function returns one of its arguments.
        var classes: StorageClasses?
        var null: Null
        /// The expected storage classes of the arguments. They determine the type of a parameter that has no other use.
        var arguments: StorageClasses
    }

    let name: String
    /// The number of arguments, or `nil` if the bytecode does not contain it.
    let argumentCount: Int?

    /// Parses a call in the format of EXPLAIN, such as `lower(1)` for a call with one argument.
    init(_ text: String) {
        let parts = text.split(separator: "(")
        self.name = parts.first.map { $0.lowercased() } ?? ""
        let count = parts.count > 1 ? Int(parts[1].dropLast()) ?? -1 : -1
        self.argumentCount = count < 0 ? nil : count
    }

    /// Functions with a variable number of arguments. The bytecode contains the number of arguments only if a function
    /// with exactly this number is declared.
    private static let variadic = [
        "date", "time", "datetime", "julianday", "unixepoch", "strftime", "json_insert", "json_replace",
        "json_set",
    ]

    /// Declares the functions of ``variadic``. The generator never runs them.
    static func declareVariadic(in database: Database) {
        for count in 0...4 {
            for name in self.variadic { database.declareFunction(name, argumentCount: count) }
            // With one argument, these are aggregate functions.
            guard count > 1 else { continue }
            for name in ["min", "max"] { database.declareFunction(name, argumentCount: count) }
        }
    }

    static let rules: [String: Rule] = {
        let list: [(StorageClasses?, Rule.Null, StorageClasses, String)] = [
            (.text, .withArgument, .text, "lower upper trim ltrim rtrim replace"),
            (.text, .never, .any, "typeof quote hex"),
            (.text, .never, .text, "soundex sqlite_version sqlite_source_id"),
            (.text, .never, .text, "current_date current_time current_timestamp"),
            (.text, .never, .integer, "char"),
            (.text, .withFirst, .text, "printf format"),
            (.text, .sometimes, .text, "date time datetime strftime"),
            (.text | .blob, .withArgument, .text, "substr substring"),
            (.integer, .withArgument, .text, "length instr like glob octet_length"),
            (.integer, .sometimes, .text, "unicode"),
            (.integer, .sometimes, .text, "unixepoch"),
            (.real, .sometimes, .text, "julianday"),
            (.integer, .never, .any, "random changes total_changes last_insert_rowid"),
            (.blob, .never, .integer, "randomblob zeroblob"),
            (.real, .withArgument, .number, "round"),
            (.integer, .withoutNumber, .number, "sign"),
            (.number, .withArgument, .number, "abs"),
            (.number, .withoutNumber, .number, "ceil ceiling floor trunc"),
            (.real, .withoutNumber, .number, "asinh atan cosh degrees exp radians sinh tanh"),
            // These functions are not defined for all numbers.
            (.real, .sometimes, .number, "acos acosh asin atan2 atanh cos ln log log10 log2 mod"),
            (.real, .sometimes, .number, "pow power sin sqrt tan"),
            (.real, .never, .any, "pi"),
            (nil, .withArgument, .any, "min max"),
            (nil, .withFirst, .any, "likely unlikely likelihood"),
            (.text, .withFirst, .text, "json"),
            (.text, .withArgument, .text, "json_insert json_patch json_replace json_set"),
            (.text, .never, .any, "json_array json_object json_quote"),
            (.integer, .withArgument, .text, "json_valid"),
            (.integer, .sometimes, .text, "json_array_length"),
            (.text, .sometimes, .text, "-> json_type json_remove"),
            (.any, .sometimes, .text, "->> json_extract"),
            // SQLite calls this for a MATCH that it cannot pass to a virtual table, as inside OR.
            (.any, .sometimes, .text, "match"),
            (.text, .sometimes, .text, "highlight snippet"),
            (.real, .never, .any, "bm25"),
        ]
        var rules: [String: Rule] = [:]
        for (classes, null, arguments, names) in list {
            for name in names.split(separator: " ") {
                rules[String(name)] = Rule(classes: classes, null: null, arguments: arguments)
            }
        }
        return rules
    }()

    /// Returns the possible results of an aggregate or window function.
    ///
    /// - Parameter accumulator: The register that collects the arguments. It contains NULL before the first row.
    func aggregate(_ accumulator: Value) -> Value {
        let inputs = accumulator.inputs
        let isNumber = inputs.intersects(.text | .blob) ? StorageClasses.number : inputs & .number
        var result: StorageClasses
        switch self.name {
        case "count", "row_number", "rank", "dense_rank", "ntile": result = .integer
        case "total", "percent_rank", "cume_dist": result = .real
        case "json_group_array", "json_group_object": result = .text
        case "sum", "avg", "min", "max", "group_concat", "string_agg":
            switch self.name {
            case "sum": result = isNumber
            case "avg": result = .real
            case "min", "max": result = inputs.notNull
            default: result = .text
            }
            // These functions ignore NULL, so the result is NULL if there is no other value.
            if inputs.canBeNull || accumulator.classes.canBeNull || !accumulator.isStepped { result = result | .null }
        default: result = .any
        }
        let isInput = self.name == "min" || self.name == "max"
        return Value(
            classes: result, isJSON: isInput && accumulator.isJSON, origin: isInput ? accumulator.origin : .unknown)
    }
}

extension Interpreter {
    func runFunction(_ instruction: Instruction, _ position: Int, _ state: inout MachineState) {
        let call = self.calls[position]!
        let (p1, p2, p3) = (instruction.p1, instruction.p2, instruction.p3)
        let declared = self.declaration(of: call)
        let aggregate = declared.map { Value(classes: $0.result, origin: .unknown) }
        switch instruction.opcode {
        case .aggStep:
            if let declared { _ = self.run(declared, first: p2, position, state) }
            var accumulator = self.read(p3, state)
            // If a row does not contain the new minimum or maximum, `min()` and `max()` set the register in P1 of
            // CollSeq, so that the statement skips the row's other columns. They never skip the first row, so the other
            // columns always have the values of some row.
            if position > 0, self.program[position - 1].opcode == .collSeq, self.program[position - 1].p1 > 0 {
                let flag = accumulator.isStepped ? Int(MachineState.Flag.skip) : 0
                let value = Value(classes: .integer, origin: .unknown)
                self.write(self.program[position - 1].p1, value, flag: flag, &state)
            }
            if !accumulator.isStepped { accumulator = Value() }
            accumulator.classes = .none
            accumulator.isStepped = true
            if instruction.p5 > 0 {
                let argument = self.read(p2, state)
                accumulator.inputs = accumulator.inputs | argument.classes
                accumulator.isJSON = accumulator.isJSON || argument.isJSON
                accumulator.origin = accumulator.origin.joined(with: argument.origin, in: self.schema)
            }
            self.write(p3, accumulator, &state)
        case .aggInverse:
            // This instruction removes a row from the window, which may be empty afterwards.
            var accumulator = self.read(p3, state)
            accumulator.classes = .null
            self.write(p3, accumulator, &state)
        case .aggValue: self.write(p3, aggregate ?? call.aggregate(self.read(p1, state)), &state)
        case .aggFinal: self.write(p1, aggregate ?? call.aggregate(self.read(p1, state)), &state)
        default: self.write(p3, self.scalar(call, first: p2, position, state), &state)
        }
    }

    private func scalar(_ call: FunctionCall, first: Int, _ position: Int, _ state: MachineState) -> Value {
        if let declared = self.declaration(of: call) { return self.run(declared, first: first, position, state) }
        if call.name == "nullif" {
            let value = self.read(first, state)
            return Value(classes: value.classes | .null, isJSON: value.isJSON, origin: value.origin)
        }
        guard let rule = FunctionCall.rules[call.name] else { return Value(classes: .any, origin: .unknown) }
        // If the number of arguments is unknown, analyze only the first one.
        let count = call.argumentCount ?? 1
        let arguments = (0..<count).map { self.read(first + $0, state) }
        let isComplete = call.argumentCount != nil
        for offset in 0..<count where rule.arguments != .any {
            let isNumber = offset > 0 && (call.name.hasPrefix("substr") || call.name == "round")
            self.use(
                state, first + offset, at: position,
                Use(strength: .expression, classes: isNumber ? .integer : rule.arguments))
        }
        var result = Value(classes: rule.classes ?? .none, origin: .unknown)
        if rule.classes == nil {
            guard isComplete, count > 0 else { return Value(classes: .any, origin: .unknown) }
            result = arguments.dropFirst().reduce(arguments[0]) { $0.joined(with: $1, in: self.schema) }
            result = Value(classes: result.classes.notNull, isJSON: result.isJSON, origin: result.origin)
        }
        // More is known about the results of these functions.
        switch call.name {
        case "abs", "ceil", "ceiling", "floor", "trunc":
            if let argument = arguments.first { result.classes = Self.arithmetic(argument.classes, argument.classes) }
        case "date", "time", "datetime", "current_date", "current_time", "current_timestamp":
            result.isNeverNumber = true
        case "->>", "json_extract": result.isJSON = true
        case "strftime": if let format = arguments.first { self.recordFormat(format, at: position) }
        case "substr", "substring":
            if let argument = arguments.first, !argument.classes.intersects(.blob) { result.classes = .text }
        default: break
        }
        let canBeNull =
            switch rule.null {
            case .never: false
            case .withArgument: !isComplete || arguments.contains { $0.classes.canBeNull }
            case .withFirst: arguments.first?.classes.canBeNull ?? true
            case .withoutNumber: arguments.contains { !$0.classes.isSubset(of: .number) }
            // Date functions without arguments return the current time. JSON functions without a path return NULL only
            // if their argument is NULL.
            case .sometimes where call.name.hasPrefix("json_") && call.argumentCount == 1:
                arguments.contains { $0.classes.canBeNull }
            case .sometimes: call.argumentCount != 0
            }
        if canBeNull { result.classes = result.classes | .null }
        return result
    }
}
