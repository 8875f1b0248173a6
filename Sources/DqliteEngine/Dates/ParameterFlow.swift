/// Follows the parameters of a program to the columns in which it stores them, or with which it compares them.
///
/// It reads each instruction once, in the order of the program, so its time grows only with the program's length. If in
/// doubt, it forgets a value. It therefore misses those that pass through functions, triggers, or unknown instructions.
struct ParameterFlow {
    /// A row of EXPLAIN.
    struct Instruction {
        var opcode: String
        var p1: Int
        var p2: Int
        var p3: Int
        var p4: String
        var p5: Int
    }

    /// The possible origins of a register or a field. Numbers in the SQL and NULL add none.
    private struct Value {
        /// The parameters that it can be, counted from 1.
        var parameters: Set<Int> = []
        /// An INTEGER or REAL column from which it can come.
        var column: String?
        /// Whether it can come from anywhere else.
        var isOther = false

        static let other = Value(isOther: true)

        /// The column, if the value comes only from such columns.
        var certainColumn: String? { self.isOther || !self.parameters.isEmpty ? nil : self.column }

        mutating func merge(_ other: Value) {
            self.parameters.formUnion(other.parameters)
            self.column = self.column ?? other.column
            self.isOther = self.isOther || other.isOther
        }
    }

    private struct Register {
        var value = Value()
        /// The fields, if the register contains a record.
        var fields: [Value] = []
        /// The step that has written it.
        var step = 0
        /// Whether an instruction has given it the affinity INTEGER or REAL, as happens to such a virtual column.
        var isConverted = false
    }

    /// The rows of a cursor.
    private struct Rows {
        var fields: [Value] = []
        var rowID = Value.other
        /// Whether they belong to a table of the schema, and not to an intermediate result.
        var areStored = false
        /// The register with the only row, for a cursor that has no other storage.
        var register: Int?
        var isJSONArray = false
    }

    /// For each parameter that meets an INTEGER or REAL column, the name of the first one. It is empty if the program
    /// shows only the type.
    private(set) var numberColumns: [Int: String] = [:]

    private var registers: [Int: Register] = [:]
    private var cursors: [Int: Rows] = [:]
    /// For each cursor that shares the rows of another one, that other one.
    private var originals: [Int: Int] = [:]
    private var step = 0
    /// The number of parameters and jumps that were visited.
    private var work = 0
    /// The average ``work`` for an instruction at which the rest of the program is skipped.
    private static let maximumWork = 100
    /// For each address ahead, the last step that jumps to it.
    private var jumps: [Int: Int] = [:]
    /// For each such address, the values that those jumps have kept from being overwritten.
    private var kept: [Int: [Int: Value]] = [:]
    /// For the register of each coroutine, the address after its instructions.
    private var coroutines: [Int: Int] = [:]

    /// - Parameters:
    ///   - program: The instructions, without those of triggers.
    ///   - jsonEach: The operand with which the connection opens `json_each`.
    ///   - tree: Returns the columns of the table or index in a database with a root page.
    init(
        _ program: [Instruction], jsonEach: String?,
        tree: (_ database: Int, _ root: Int) throws(EngineError) -> TreeColumns
    ) throws(EngineError) {
        // A program begins with its last instructions, which load the constants.
        let start = program.first.map { min(max($0.p2, 1), program.count) } ?? 0
        for address in Array(start..<program.count) + (0..<start).dropFirst() {
            guard self.work <= Self.maximumWork * program.count else { return }
            let next = program[address]
            // A coroutine passes no row at its end, so what a jump to there has kept is never read.
            if next.opcode == "EndCoroutine" { self.kept[address] = nil }
            self.arrive(at: address, onlyByJumps: ["Goto", "EndCoroutine"].contains(program[address - 1].opcode))
            switch next.opcode {
            // With SQLite's `OPFLAG_P2ISREG`, the statement has just created the tree.
            case "OpenRead", "OpenWrite", "ReopenIdx":
                let columns = next.p5 & 0x10 == 0 ? try tree(next.p3, next.p2) : TreeColumns()
                func value(_ column: String?) -> Value { Value(column: column, isOther: column == nil) }
                self.cursors[next.p1] = Rows(
                    fields: columns.fields.map(value), rowID: value(columns.rowID), areStored: true)
            case "VOpen": self.cursors[next.p1] = Rows(isJSONArray: next.p4 == jsonEach)
            default: self.run(next, at: address)
            }
        }
    }

    // MARK: Registers

    private subscript(register: Int) -> Value {
        get { self.registers[register]?.value ?? .other }
        set { self.write(Register(value: newValue), to: register) }
    }

    private mutating func write(_ content: Register, to register: Int) {
        var content = content
        content.step = self.step
        guard let old = self.registers.updateValue(content, forKey: register) else { return }
        self.work += self.jumps.count
        for (address, step) in self.jumps where step >= old.step {
            self.work += old.value.parameters.count
            self.kept[address, default: [:]][register, default: Value()].merge(old.value)
        }
    }

    private mutating func jump(to target: Int, from address: Int) {
        if target > address { self.jumps[target] = self.step }
    }

    private mutating func arrive(at address: Int, onlyByJumps: Bool) {
        self.step += 1
        guard let lastJump = self.jumps.removeValue(forKey: address) else { return }
        for (register, value) in self.kept.removeValue(forKey: address) ?? [:] {
            var content = self.registers[register] ?? Register()
            // The branch that has written this has gone elsewhere.
            if onlyByJumps, content.step > lastJump { content.value = Value() }
            content.value.merge(value)
            self.work += content.value.parameters.count
            self.write(content, to: register)
        }
    }

    // MARK: Cursors

    private func rows(_ cursor: Int) -> Rows { self.cursors[self.originals[cursor] ?? cursor] ?? Rows() }

    private func fields(ofCursor cursor: Int) -> [Value] {
        let rows = self.rows(cursor)
        return rows.register.map { self.registers[$0]?.fields ?? [] } ?? rows.fields
    }

    /// Returns a key, which is a record if its count is zero.
    private func key(at register: Int, count: Int) -> [Value] {
        count > 0 ? (register..<register + count).map { self[$0] } : self.registers[register]?.fields ?? []
    }

    private mutating func insert(_ record: [Value], into cursor: Int) {
        guard !self.rows(cursor).areStored else {
            for (value, field) in zip(record, self.rows(cursor).fields) { self.note(value, meets: field) }
            return
        }
        let cursor = self.originals[cursor] ?? cursor
        // With a second reference, each row of a long list would copy the parameters of all earlier ones.
        var rows = self.cursors.removeValue(forKey: cursor) ?? Rows()
        rows.fields += repeatElement(Value(), count: max(0, record.count - rows.fields.count))
        for (index, value) in record.enumerated() { rows.fields[index].merge(value) }
        self.cursors[cursor] = rows
    }

    // MARK: Instructions

    private mutating func note(_ value: Value, meets other: Value) {
        guard let column = other.certainColumn else { return }
        self.work += value.parameters.count
        for parameter in value.parameters where self.numberColumns[parameter] == nil {
            self.numberColumns[parameter] = column
        }
    }

    private mutating func compare(_ left: Value, _ right: Value) {
        self.note(left, meets: right)
        self.note(right, meets: left)
    }

    private mutating func run(_ next: Instruction, at address: Int) {
        let (p1, p2, p3) = (next.p1, next.p2, next.p3)
        switch next.opcode {
        case "Variable": self[p2] = Value(parameters: [p1])
        case "Integer", "Int64", "Real": self[p2] = Value()
        case "Null", "BeginSubrtn": for register in p2...max(p2, p3) { self[register] = Value() }
        case "SoftNull": self[p1] = Value()
        case "SCopy", "IntCopy", "Copy", "Move":
            let count = next.opcode == "Copy" ? p3 + 1 : next.opcode == "Move" ? p3 : 1
            for offset in 0..<max(0, count) {
                self.write(self.registers[p1 + offset] ?? Register(value: .other), to: p2 + offset)
            }
        case "Column", "VColumn": self[p3] = self.fields(ofCursor: p1).dropFirst(p2).first ?? .other
        case "Rowid", "IdxRowid": self[p2] = self.rows(p1).rowID
        case "MakeRecord": self.write(Register(value: .other, fields: self.key(at: p1, count: p2)), to: p3)
        case "RowData", "SorterData": self.write(Register(value: .other, fields: self.fields(ofCursor: p1)), to: p2)
        case "Insert", "IdxInsert", "SorterInsert": self.insert(self.key(at: p2, count: 0), into: p1)
        case "OpenEphemeral", "OpenAutoindex", "SorterOpen": self.cursors[p1] = Rows()
        case "OpenPseudo": self.cursors[p1] = Rows(register: p2)
        case "OpenDup": self.originals[p1] = self.originals[p2] ?? p2
        case "VFilter":
            // A list of dates is a JSON array. It is the first argument, and `value` is the second column.
            if self.rows(p1).isJSONArray {
                let elements = Value(parameters: self[p3 + 2].parameters, isOther: true)
                self.cursors[p1]?.fields = [.other, elements]
            }
            self.jump(to: p2, from: address)
        case "Eq", "Ne", "Lt", "Le", "Gt", "Ge":
            self.compare(self[p1], self[p3])
            // A virtual column is an expression that is converted to `SQLITE_AFF_INTEGER` or `SQLITE_AFF_REAL`, and
            // compared in that way. The latter is not enough, because SQLite 3.40 does it for each column in RETURNING.
            if [0x44, 0x45].contains(next.p5 & 0x47) {
                for (register, other) in [(p1, p3), (p3, p1)] where self.registers[other]?.isConverted == true {
                    self.note(self[register], meets: Value(column: ""))
                }
            }
            self.jump(to: p2, from: address)
        case "SeekRowid", "NotExists":
            self.compare(self[p3], self.rows(p1).rowID)
            self.jump(to: p2, from: address)
        case "SeekGE", "SeekGT", "SeekLE", "SeekLT", "IdxGE", "IdxGT", "IdxLE", "IdxLT", "Found", "NotFound":
            // Only the key of an index has a count.
            if let count = Int(next.p4) {
                for (value, field) in zip(self.key(at: p3, count: count), self.fields(ofCursor: p1)) {
                    self.compare(value, field)
                }
            } else if next.opcode.hasPrefix("Seek") {
                self.compare(self[p3], self.rows(p1).rowID)
            }
            self.jump(to: p2, from: address)
        case "Function", "PureFunc", "AggStep":
            var result = Value.other
            // These return one of their arguments. The function has at least two, and the aggregate has one.
            if next.p4.hasPrefix("min(") || next.p4.hasPrefix("max(") {
                result = self[p2]
                if next.opcode != "AggStep" {
                    self.compare(result, self[p2 + 1])
                    result.merge(self[p2 + 1])
                }
            }
            self[p3] = result
        case "InitCoroutine":
            self.coroutines[p1] = p2
            self.jump(to: p2, from: address)
        // Inside of its coroutine, this passes a row to the instructions that follow the coroutine.
        case "Yield": self.jump(to: p2 == 0 ? self.coroutines[p1] ?? 0 : p2, from: address)
        case "Affinity": if next.p4 == "D" || next.p4 == "E" { self.registers[p1]?.isConverted = true }
        case "Cast", "AddImm": self[p1] = .other
        case "String8", "Blob", "Not", "BitNot", "IsTrue", "ZeroOrNull", "NewRowid", "Sequence", "Count":
            self[p2] = .other
        case "Add", "Subtract", "Multiply", "Divide", "Remainder", "Concat", "And", "Or", "BitAnd", "BitOr":
            self[p3] = .other
        case "Jump": for target in [p1, p2, p3] { self.jump(to: target, from: address) }
        case let opcode where Self.branches.contains(opcode): self.jump(to: p2, from: address)
        case let opcode where Self.readers.contains(opcode): break
        default: for register in [p1, p2, p3] { self[register] = .other }
        }
    }

    /// Instructions that can jump to their second operand, and write no register with a value of the statement.
    private static let branches: Set<String> = [
        "DecrJumpZero", "ElseEq", "Filter", "FkIfZero", "Gosub", "Goto", "If", "IfEmpty", "IfNoHope", "IfNot",
        "IfNotOpen", "IfNotZero", "IfNullRow", "IfPos", "IsNull", "IsType", "Last", "MustBeInt", "Next", "NoConflict",
        "NotNull", "Once", "Prev", "Program", "Rewind", "RowSetTest", "SeekScan", "SequenceTest", "Sort",
        "SorterCompare", "SorterNext", "SorterSort", "VNext",
    ]

    /// Instructions after which each register has the same origin as before.
    private static let readers: Set<String> = [
        "Abortable", "AggFinal", "Clear", "Close", "ClrSubtype", "CollSeq", "ColumnsUsed", "Compare",
        "CursorHint", "CursorLock", "CursorUnlock", "DeferredSeek", "Delete", "EndCoroutine", "Explain", "FilterAdd",
        "FinishSeek", "FkCheck", "FkCounter", "Halt", "HaltIfNull", "IdxDelete", "MemMax", "Noop", "NullRow",
        "Permutation", "RealAffinity", "ReleaseReg", "ResetSorter", "ResultRow", "Return", "RowSetAdd", "SeekEnd",
        "SeekHit", "TableLock", "Transaction", "TypeCheck", "VBegin",
    ]
}
