/// Instructions that determine which instruction runs next.
extension Interpreter {
    /// Runs an instruction.
    ///
    /// - Returns: The address of the next instruction, or `nil` if the path ends. Other possible jumps are added to the
    ///   queue.
    func run(_ position: Int, _ state: inout MachineState) -> Int? {
        let instruction = self.program[position]
        let (p1, p2, p3) = (instruction.p1, instruction.p2, instruction.p3)
        switch instruction.opcode {
        case .noop: break
        case .goto: return p2
        case .`init`: return p2 == 0 ? position + 1 : p2
        case .halt: return nil
        case .haltIfNull: return self.refine(p3, isNull: false, &state) ? position + 1 : nil
        case .branch, .elseEq, .isType, .program: if p2 > 0 { self.enter(p2, state) }
        case .jump:
            for target in [p1, p2, p3] { self.enter(target, state) }
            return nil
        case .gosub, .return, .initCoroutine, .yield, .endCoroutine:
            return self.runSubroutine(instruction, position, &state)
        case .once:
            let flag = self.flagOfInstruction[position]!
            let hasRun: Int32 = state.flags[flag]
            state.flags[flag] = 1
            if hasRun == 1 { return p2 }
            if hasRun != 0 { self.enter(p2, state) }
        case .if, .ifNot, .ifPos: return self.runCondition(instruction, position, &state)
        case .ifNotZero, .decrJumpZero:
            self.write(p1, Value(classes: .integer, origin: .unknown), &state)
            self.enter(p2, state)
        case .isNull, .notNull:
            let jumpsIfNull = instruction.opcode == .isNull
            var other = state
            if self.refine(p1, isNull: jumpsIfNull, &other) { self.enter(p2, other) }
            return self.refine(p1, isNull: !jumpsIfNull, &state) ? position + 1 : nil
        case .eq, .ne, .lt, .le, .gt, .ge: return self.runComparison(instruction, position, &state)
        case .mustBeInt:
            self.use(state, p1, at: position, Use(strength: .expression, classes: .integer))
            self.useAsID(p1, at: position, state)
            if p2 > 0 { self.enter(p2, state) }
            guard self.refine(p1, isNull: false, &state) else { return nil }
            var value = self.read(p1, state)
            value.classes = .integer
            // Later instructions see the result of the conversion, not the parameter.
            value.parameter = 0
            self.write(p1, value, &state)
        case .ifNullRow:
            let cursor = state.cursors[p1]
            if cursor.canBeOnNullRow || !cursor.canBeOnRow {
                var other = state
                other.cursors[p1].canBeOnRow = false
                self.write(p3, .null, &other)
                self.enter(p2, other)
                guard cursor.canBeOnRow else { return nil }
                state.cursors[p1].canBeOnNullRow = false
            }
        case .rowSetRead:
            self.enter(p2, state)
            self.write(p3, Value(classes: .integer, origin: .unknown), &state)
        case .resultRow: self.addRow(p1, count: p2, state)
        default:
            guard !self.runValueInstruction(instruction, position, &state) else { break }
            return self.runCursorInstruction(instruction, position, &state)
        }
        return position + 1
    }

    private func runSubroutine(_ instruction: Instruction, _ position: Int, _ state: inout MachineState) -> Int? {
        let register = instruction.p1
        let address = self.flagOfRegister[register].map { state.flags[$0] } ?? MachineState.Flag.unknown
        let integer = Value(classes: .integer, origin: .unknown)
        switch instruction.opcode {
        case .gosub:
            self.write(register, integer, flag: position, &state)
            return instruction.p2
        case .initCoroutine:
            self.write(register, integer, flag: instruction.p3 - 1, &state)
            return instruction.p2 == 0 ? position + 1 : instruction.p2
        default: break
        }
        for address in self.values(of: address) {
            var (next, target): (MachineState, Int) = (state, Int(address) + 1)
            switch instruction.opcode {
            case .return where address == MachineState.Flag.null: target = position + 1
            case _ where address < 0 || address >= self.program.count:
                self.failure = "it cannot follow a subroutine of SQLite's program"
                return nil
            // The return address is no longer needed. Forget it, so that the paths of different callers can be merged.
            case .return: self.write(register, integer, flag: Int(MachineState.Flag.unwritten), &next)
            case .yield: self.write(register, integer, flag: position, &next)
            default:
                // The coroutine ends, also for each later Yield. The program continues at P2 of the caller's Yield.
                self.write(register, integer, flag: position - 1, &next)
                target = self.program[Int(address)].p2
                // The other side of a merge runs both with and without a row of this one, and those paths meet.
                for result in self.mergedRow(of: register) { self.write(result, Value(), &next) }
            }
            self.enter(target, next)
        }
        return nil
    }

    /// Returns the registers in which one side of a merge yields its rows. Nothing reads them after its end.
    /// The merge calls a subroutine that passes them on, and then asks the side for its next row.
    private func mergedRow(of coroutine: Int) -> Range<Int> {
        let calls: [Int] = self.control.callsOfMerge(coroutine)
        guard let call = calls.first(where: { self.program[$0 - 1].opcode == .gosub }) else { return 0..<0 }
        for output in self.program[self.program[call - 1].p2...].prefix(while: { $0.opcode != .return }) {
            if output.opcode == .move { return output.p1..<output.p1 + output.p3 }
            if output.opcode == .resultRow || output.opcode == .makeRecord { return output.p1..<output.p1 + output.p2 }
        }
        return 0..<0
    }

    private func runCondition(_ instruction: Instruction, _ position: Int, _ state: inout MachineState) -> Int? {
        let (register, target) = (instruction.p1, instruction.p2)
        let flag = state.flags[self.flagOfRegister[register]!]
        if instruction.opcode == .ifPos {
            if flag > MachineState.Flag.firstSet, instruction.p3 == 0 { return flag > 0 ? target : position + 1 }
            if instruction.p3 != 0 { self.write(register, Value(classes: .integer, origin: .unknown), &state) }
            self.enter(target, state)
            return position + 1
        }
        if flag > MachineState.Flag.firstSet {
            return (flag != 0) == (instruction.opcode == .if) ? target : position + 1
        }
        self.use(state, register, at: position, Use(strength: .expression, classes: .integer, isCondition: true))
        let value = self.read(register, state)
        let jumpsIfNull = instruction.p3 != 0
        if value.classes.isOnlyNull { return jumpsIfNull ? target : position + 1 }
        var other = state
        if jumpsIfNull || self.refine(register, isNull: false, &other) { self.enter(target, other) }
        if jumpsIfNull, !self.refine(register, isNull: false, &state) { return nil }
        return position + 1
    }

    private func runComparison(_ instruction: Instruction, _ position: Int, _ state: inout MachineState) -> Int? {
        let (first, target, second) = (instruction.p1, instruction.p2, instruction.p3)
        let (a, b) = (self.read(first, state), self.read(second, state))
        self.recordComparison(instruction, position, state)
        // P5 contains two flags. With the first, NULL is compared like any other value, as in IS and IS NOT. With the
        // second, every comparison with NULL jumps.
        let (comparesNull, jumpsIfNull) = (instruction.p5 & 0x80 != 0, instruction.p5 & 0x10 != 0)
        for (register, parameter, other) in [(first, a, b), (second, b, a)]
        where parameter.parameter != 0 && other.parameter == 0 {
            var use = Use(other)
            use.comparesNull = comparesNull
            self.use(state, register, at: position, use)
        }
        if comparesNull {
            var other = state
            if instruction.opcode == .eq {
                if self.refineEqual(first, second, &other) { self.enter(target, other) }
                return position + 1
            }
            self.enter(target, state)
            return self.refineEqual(first, second, &state) ? position + 1 : nil
        }
        if a.classes.isOnlyNull || b.classes.isOnlyNull { return jumpsIfNull ? target : position + 1 }
        var other = state
        if jumpsIfNull || self.refineNotNull(first, second, &other) { self.enter(target, other) }
        if jumpsIfNull, !self.refineNotNull(first, second, &state) { return nil }
        return position + 1
    }

    private func refineNotNull(_ first: Int, _ second: Int, _ state: inout MachineState) -> Bool {
        self.refine(first, isNull: false, &state) && self.refine(second, isNull: false, &state)
    }

    /// Records that two registers are equal. If one cannot be NULL, neither can the other. Returns `false` if the
    /// registers cannot be equal.
    private func refineEqual(_ first: Int, _ second: Int, _ state: inout MachineState) -> Bool {
        let (a, b) = (self.read(first, state).classes, self.read(second, state).classes)
        if !a.canBeNull { return self.refine(second, isNull: false, &state) }
        if !b.canBeNull { return self.refine(first, isNull: false, &state) }
        if a.isOnlyNull { return self.refine(second, isNull: true, &state) }
        if b.isOnlyNull { return self.refine(first, isNull: true, &state) }
        return true
    }
}
