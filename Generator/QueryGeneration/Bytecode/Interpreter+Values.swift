/// Registers, and the instructions that compute values.
extension Interpreter {
    func read(_ register: Int, _ state: MachineState) -> Value {
        register < state.registers.count ? state.registers[register] : Value()
    }

    /// Writes a register. `flag` is the exact value, which the analysis needs if the register determines a jump.
    func write(
        _ register: Int, _ value: Value, flag: Int = Int(MachineState.Flag.unknown), _ state: inout MachineState
    ) {
        while state.registers.count <= register { state.registers.append(Value()) }
        state.registers[register] = value
        if let flow = self.flow, value.sources == nil, !value.classes.notNull.isEmpty {
            state.registers[register].sources = self.newSources(flow)
        }
        if let index = self.flagOfRegister[register] { state.flags[index] = Int32(truncatingIfNeeded: flag) }
        if self.keyRegisters.contains(register) {
            for cursor in state.cursors.indices where state.cursors[cursor].key.contains(register) {
                state.cursors[cursor].key = state.cursors[cursor].key.lowerBound..<register
            }
        }
        if let cursors = self.cursorsOfRegister[register] {
            for cursor in cursors { self.move(cursor, &state) }
        }
    }

    /// Records that a register contains NULL, or that it does not. Returns `false` if that is impossible.
    func refine(_ register: Int, isNull: Bool, _ state: inout MachineState) -> Bool {
        let value = self.read(register, state)
        let isPossible = isNull ? value.classes.canBeNull : !value.classes.notNull.isEmpty
        guard isPossible else { return value.isUndefined }
        let classes = isNull ? .null : value.classes.notNull
        guard classes != value.classes else { return true }
        state.registers[register].classes = classes
        guard value.source != 0 else { return true }
        // The same applies to other registers that contain this field, and to later reads of the field.
        for other in state.registers.indices where state.registers[other].source == value.source {
            state.registers[other].classes = classes
        }
        state.facts.removeAll { $0.source == value.source }
        state.facts.append(MachineState.Fact(source: value.source, classes: classes))
        if !isNull { state.cursors[Int(value.source >> 16) - 1].canBeOnNullRow = false }
        return true
    }

    /// Records how a parameter is used, if the register contains one.
    func use(_ state: MachineState, _ register: Int, at position: Int, _ use: Use) {
        for parameter in self.parameters(in: self.read(register, state)) {
            self.uses[parameter, default: [:]][position] = use
        }
    }

    /// Runs an instruction that only uses registers. Returns `false` for all other instructions.
    func runValueInstruction(_ instruction: Instruction, _ position: Int, _ state: inout MachineState) -> Bool {
        let (p1, p2, p3) = (instruction.p1, instruction.p2, instruction.p3)
        switch instruction.opcode {
        case .integer:
            let value = Value(classes: .integer, isNonZero: p1 != 0, origin: .unknown)
            self.write(p2, value, flag: max(p1, -1), &state)
        case .int64, .real:
            let isNonZero = instruction.p4.contains { $0 >= "1" && $0 <= "9" }
            let classes: StorageClasses = instruction.opcode == .real ? .real : .integer
            self.write(p2, Value(classes: classes, isNonZero: isNonZero, origin: .unknown), &state)
        case .writesInteger: self.write(p2, Value(classes: .integer, origin: .unknown), &state)
        case .string8, .string:
            // Other words stay legal beside numbers, because old rows can contain them in place of one.
            let isDate = instruction.p4.utf8.prefix(7).map { 0x30...0x39 ~= $0 ? 0x30 : $0 } == Array("0000-00".utf8)
            self.write(p2, Value(classes: .text, isNeverNumber: isDate, origin: .unknown), &state)
        case .blob: self.write(p2, Value(classes: .blob, origin: .unknown), &state)
        case .writesAny: self.write(p2, Value(classes: .any, origin: .unknown), &state)
        case .offset: self.write(p3, Value(classes: .integer | .null, origin: .unknown), &state)
        case .null, .beginSubrtn:
            for register in p2...max(p2, p3) {
                self.write(register, .null, flag: Int(MachineState.Flag.null), &state)
            }
        case .softNull: self.write(p1, .null, &state)
        case .variable:
            let parameter = self.parameters[p1 - 1]
            let value = Value(
                classes: parameter.classes, isNeverNumber: parameter.isNeverNumber, origin: parameter.origin,
                parameter: Int32(p1))
            self.write(p2, value, &state)
        case .move:
            for offset in 0..<p3 {
                self.copy(p1 + offset, to: p2 + offset, &state)
                // SQLite never reads the NULL that remains. Merged paths would take it for a possible value.
                self.write(p1 + offset, Value(), &state)
            }
        case .copy: for offset in 0...p3 { self.copy(p1 + offset, to: p2 + offset, &state) }
        case .sCopy, .intCopy: self.copy(p1, to: p2, &state)
        case .collSeq: if p1 != 0 { self.write(p1, Value(classes: .integer, origin: .unknown), &state) }
        case .offsetLimit: self.write(p2, Value(classes: .integer, origin: .unknown), &state)
        case .memMax, .addImm: self.write(p1, Value(classes: .integer, origin: .unknown), &state)
        case .realAffinity: self.convert(p1, to: "E", &state)
        case .affinity: self.convert(instruction.p4, from: p1, &state)
        case .typeCheck:
            // A STRICT table converts the values of a row before it checks them.
            let affinities = ["INT": "D", "INTEGER": "D", "REAL": "E", "TEXT": "B"]
            let all = self.schema.columns[self.schema.table(instruction.p4)?.columns ?? 0..<0]
            // From 2 on, P3 selects one column. Older versions of SQLite copy it from the MakeRecord that follows.
            let next = self.program[position + 1]
            let isRow = p3 < 2 || (next.opcode == .makeRecord && (next.p1, next.p2, next.p3) == (p1, p2, p3))
            let columns = isRow ? all.filter(\.isStored) : Array(all.dropFirst(p3 - 2).prefix(1))
            self.convert(columns.map { affinities[$0.declaredType.uppercased()] ?? "A" }.joined(), from: p1, &state)
        case .cast: self.runCast(instruction, position, &state)
        case .add, .subtract, .multiply, .divide, .remainder, .bitAnd, .bitOr, .shiftLeft, .shiftRight, .concat, .and,
            .or, .not, .bitNot, .isTrue, .zeroOrNull:
            self.runOperator(instruction, position, &state)
        case .function, .pureFunc, .aggStep, .aggInverse, .aggValue, .aggFinal:
            self.runFunction(instruction, position, &state)
        default: return false
        }
        if let result = instruction.computedRegister, result < state.registers.count {
            state.registers[result].writer = Int32(position)
        }
        return true
    }

    private func copy(_ source: Int, to target: Int, _ state: inout MachineState) {
        let flag = self.flagOfRegister[source].map { state.flags[$0] } ?? MachineState.Flag.unknown
        self.write(target, self.read(source, state), flag: Int(flag), &state)
    }

    // MARK: Conversions

    /// Converts consecutive registers, starting with `first`. Each character is the affinity of one register.
    func convert(_ affinities: String, from first: Int, _ state: inout MachineState) {
        for (offset, affinity) in affinities.utf8.enumerated() {
            self.convert(first + offset, to: Unicode.Scalar(affinity), &state)
        }
    }

    private func convert(_ register: Int, to affinity: Unicode.Scalar, _ state: inout MachineState) {
        guard register < state.registers.count else { return }
        state.registers[register].classes = Self.converted(state.registers[register].classes, to: affinity)
    }

    static func converted(_ classes: StorageClasses, to affinity: Unicode.Scalar) -> StorageClasses {
        var result = classes
        switch affinity {
        case "B" where classes.intersects(.number): result = classes - .number | .text
        // Text that looks like a number becomes one, and a REAL without a fraction becomes an INTEGER.
        case "C", "D":
            if classes.intersects(.text) { result = classes | .number }
            if classes.intersects(.real) { result = result | .integer }
        case "E":
            if classes.intersects(.text) { result = result | .real }
            if classes.intersects(.integer) { result = result - .integer | .real }
        default: break
        }
        return result
    }

    private func runCast(_ instruction: Instruction, _ position: Int, _ state: inout MachineState) {
        let target: StorageClasses
        switch Unicode.Scalar(UInt8(truncatingIfNeeded: instruction.p2)) {
        case "A": target = .blob
        case "B": target = .text
        case "D": target = .integer
        case "E": target = .real
        default: target = .number
        }
        self.use(state, instruction.p1, at: position, Use(strength: .expression, classes: target))
        let classes = self.read(instruction.p1, state).classes
        let result = classes.isOnlyNull ? .null : target.nullable(with: classes)
        self.write(instruction.p1, Value(classes: result, origin: .unknown), &state)
    }

    // MARK: Operators

    private func runOperator(_ instruction: Instruction, _ position: Int, _ state: inout MachineState) {
        let (first, second) = (self.read(instruction.p1, state), self.read(instruction.p2, state))
        var (result, target) = (StorageClasses.integer, instruction.p3)
        var canBeNull = first.classes.canBeNull || second.classes.canBeNull
        switch instruction.opcode {
        case .add, .subtract, .multiply, .divide, .remainder:
            result = Self.arithmetic(first.classes, second.classes)
            // P2 is divided by P1. Division by zero gives NULL.
            let divides = instruction.opcode == .divide || instruction.opcode == .remainder
            if divides, !first.isNonZero { canBeNull = true }
            self.useOperand(state, instruction.p1, with: second, position)
            self.useOperand(state, instruction.p2, with: first, position)
        case .concat:
            result = .text
            for register in [instruction.p1, instruction.p2] {
                self.use(state, register, at: position, Use(strength: .expression, classes: .text))
            }
        case .not, .bitNot, .isTrue:
            target = instruction.p2
            canBeNull = instruction.opcode != .isTrue && first.classes.canBeNull
        case .zeroOrNull:
            target = instruction.p2
            canBeNull = first.classes.canBeNull || self.read(instruction.p3, state).classes.canBeNull
        default: break
        }
        self.write(target, Value(classes: canBeNull ? result | .null : result, origin: .unknown), &state)
    }

    private func useOperand(_ state: MachineState, _ register: Int, with other: Value, _ position: Int) {
        guard other.parameter == 0 else { return }
        let classes = other.classes & .number
        self.use(
            state, register, at: position,
            Use(strength: .operand, classes: classes.isEmpty ? .number : classes))
    }

    /// Returns the possible storage classes of a sum or a product. SQLite converts text and blobs to the number with
    /// which they start.
    static func arithmetic(_ first: StorageClasses, _ second: StorageClasses) -> StorageClasses {
        func number(_ classes: StorageClasses) -> StorageClasses {
            classes.intersects(.text | .blob) ? .number : classes & .number
        }
        let (first, second) = (number(first), number(second))
        var result = StorageClasses.none
        if first.intersects(.integer), second.intersects(.integer) { result = .integer }
        if first.intersects(.real) || second.intersects(.real) { result = result | .real }
        return result
    }
}

extension Interpreter.Use {
    /// Creates the use of a parameter that is compared with a value.
    init(_ value: Value) {
        let isColumn = value.origin.typeColumn != nil
        self.init(
            strength: isColumn ? .column : .expression, classes: value.classes.notNull, origin: value.origin)
    }
}
