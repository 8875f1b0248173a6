/// Determines the possible results of a statement by running its bytecode with sets of possible values.
///
/// The interpreter runs each instruction for all states in which the program can reach it, until no new state appears.
/// Where two paths meet, it keeps only the knowledge that both share. Paths stay separate if they have different
/// constants in a register that determines jumps, such as the flag for a nonempty group. The interpreter can therefore
/// prove, for example, that the sum of a group is not NULL.
///
/// The result is sound if the stored values match the declared types of their columns, and if integers do not overflow.
final class Interpreter {
    /// How one instruction uses a parameter.
    struct Use {
        enum Strength: Int { case operand, expression, column, stored }

        var strength: Strength
        var classes: StorageClasses
        var origin = Origin.none
        /// Whether the value is used as a condition.
        var isCondition = false
        /// Whether the instruction implements IS or IS NOT, which can compare NULL.
        var comparesNull = false
        /// Whether the instruction checks a UNIQUE constraint, which allows NULL.
        var checksUniqueness = false
    }

    /// The rows that a cursor reads.
    enum Content {
        case relation(Int)
        /// The row in a register.
        case register(Int)
    }

    let program: [Instruction]
    let schema: Schema
    /// The possible values of the parameters. Indexes start at one.
    let parameters: [Relation.Field]

    /// All relations. The first one is ``Relation/unknown``.
    var relations: [Relation] = [.unknown]
    /// Whether each relation was read in the current iteration of ``run()``. If a relation grows after it was read,
    /// ``isStale`` becomes `true`.
    var wasRead: [Bool] = [false]
    var isStale = false
    var contents: [Content]
    /// The relation with the records of each MakeRecord instruction.
    var recordRelations: [Int: Int] = [:]
    var calls: [Int: FunctionCall] = [:]
    /// The storage classes of the arguments in each call of a declared function.
    var passedArguments: [Int: [StorageClasses]] = [:]
    /// Whether each call of `strftime` yields text that is a number.
    var formatsNumber: [Int: Bool] = [:]
    /// Groups of parameters whose values are in the same field, as in `IN (:first, :second)`.
    var parameterGroups: [[Int]] = []

    /// The index in ``MachineState/flags`` for each register that determines jumps.
    var flagOfRegister: [Int: Int] = [:]
    /// The index in ``MachineState/flags`` for each Once instruction.
    var flagOfInstruction: [Int: Int] = [:]
    /// Registers that are part of a key for a seek.
    var keyRegisters: Set<Int> = []
    /// The cursors that read the row in a register.
    var cursorsOfRegister: [Int: [Int]] = [:]

    private var states: [[MachineState]]
    private var queue: [(instruction: Int, state: Int)] = []
    private var isJumpTarget: [Bool]
    var remainingSteps = 60_000
    /// Whether the program did something that the analysis does not support.
    var hasFailed = false

    /// The possible values of the result's columns.
    var columns: [Relation.Field] = []
    /// The uses of each parameter, by instruction.
    var uses: [Int: [Int: Use]] = [:]
    /// The two operands of each comparison, by instruction and field.
    var comparisons: [Int: [Operand]] = [:]
    /// The parameters for which an instruction seeks a rowid.
    var rowIDKeys: Set<Int> = []
    /// The columns in which the statement stores the result of arithmetic.
    var computedColumns: Set<Int> = []
    /// The record of ``trace()``, or `nil` in other runs.
    var flow: DataFlow?

    init(_ program: [Instruction], _ schema: Schema, parameters: [Relation.Field]) {
        self.program = program
        self.schema = schema
        self.parameters = parameters
        self.states = Array(repeating: [], count: program.count + 1)
        self.isJumpTarget = Array(repeating: false, count: program.count + 1)
        self.contents = []
        self.prepare()
    }

    /// Runs the program. Returns `false` if the analysis does not support it.
    func run() -> Bool {
        let cursors = Array(repeating: Cursor(), count: self.contents.count)
        let flagCount = self.flagOfRegister.count + self.flagOfInstruction.count
        let flags = Array(repeating: MachineState.Flag.unknown, count: flagCount)
        self.enter(0, MachineState(cursors: cursors, flags: flags))
        repeat {
            self.isStale = false
            for index in self.wasRead.indices { self.wasRead[index] = false }
            while let next = self.queue.popLast() {
                self.follow(next.instruction, self.states[next.instruction][next.state])
                if self.hasFailed { return false }
            }
            if self.isStale {
                for (instruction, states) in self.states.enumerated() {
                    for state in states.indices { self.queue.append((instruction, state)) }
                }
            }
        } while self.isStale
        return true
    }

    /// Adds an instruction to the queue, unless it was already analyzed for this state.
    func enter(_ instruction: Int, _ state: MachineState) {
        guard instruction < self.program.count else { return }
        if let known = self.states[instruction].firstIndex(where: { $0.flags == state.flags }) {
            guard self.states[instruction][known].join(state, in: self.schema) else { return }
            if !self.queue.contains(where: { $0 == (instruction, known) }) { self.queue.append((instruction, known)) }
        } else {
            self.states[instruction].append(state)
            self.queue.append((instruction, self.states[instruction].count - 1))
        }
    }

    /// Runs instructions until the path ends or reaches the target of a jump.
    private func follow(_ start: Int, _ state: MachineState) {
        var state = state
        var position = start
        while position < self.program.count {
            self.remainingSteps -= 1
            if self.remainingSteps < 0 { self.hasFailed = true }
            if let flow = self.flow { self.traceOperands(at: position, state, flow) }
            guard !self.hasFailed, let next = self.run(position, &state) else { return }
            if next < self.program.count, self.isJumpTarget[next] { return self.enter(next, state) }
            position = next
        }
    }

    // MARK: Preparation

    private func prepare() {
        for (position, instruction) in self.program.enumerated() {
            switch instruction.opcode {
            case .if, .ifNot, .ifPos, .return, .endCoroutine, .yield:
                if self.flagOfRegister[instruction.p1] == nil {
                    self.flagOfRegister[instruction.p1] = self.flagOfRegister.count + self.flagOfInstruction.count
                }
            case .once:
                self.flagOfInstruction[position] = self.flagOfRegister.count + self.flagOfInstruction.count
            case .makeRecord:
                self.recordRelations[position] = self.add(Relation(isTemporary: true))
            case .seekGE, .seekGT, .seekLE, .seekLT:
                for register in 0..<(Int(instruction.p4) ?? 0) { self.keyRegisters.insert(instruction.p3 + register) }
            case .function, .pureFunc, .aggStep, .aggInverse, .aggValue, .aggFinal:
                self.calls[position] = FunctionCall(instruction.p4)
            default: break
            }
            self.markTargets(of: instruction, at: position)
            self.openCursor(instruction)
        }
        for instruction in self.program where instruction.opcode == .openDup {
            self.setContent(self.contents[instruction.p2], of: instruction.p1)
        }
    }

    private func markTargets(of instruction: Instruction, at position: Int) {
        var targets: [Int] = []
        switch instruction.opcode {
        case .jump: targets = [instruction.p1, instruction.p2, instruction.p3]
        case .gosub, .yield: targets = [instruction.p2, position + 1]
        default: if instruction.opcode.jumps { targets = [instruction.p2] }
        }
        for target in targets where target < self.program.count { self.isJumpTarget[target] = true }
    }

    private func add(_ relation: Relation) -> Int {
        self.relations.append(relation)
        self.wasRead.append(false)
        return self.relations.count - 1
    }

    private func openCursor(_ instruction: Instruction) {
        let cursor = instruction.p1
        switch instruction.opcode {
        case .openRead, .openWrite:
            // Bit 0x10 of P5 means that P2 is a register with the root page.
            let isKnown = instruction.p3 == 0 && instruction.p5 & 0x10 == 0
            guard isKnown, let tree = self.schema.trees[instruction.p2] else {
                return self.setContent(.relation(0), of: cursor)
            }
            self.setContent(.relation(self.add(tree)), of: cursor)
        case .openEphemeral: self.setContent(.relation(self.add(Relation(isTemporary: true))), of: cursor)
        case .vOpen:
            guard let table = self.virtualTable(instruction) else {
                return self.setContent(.relation(0), of: cursor)
            }
            self.setContent(.relation(self.add(table)), of: cursor)
        case .openPseudo:
            self.setContent(.register(instruction.p2), of: cursor)
            self.cursorsOfRegister[instruction.p2, default: []].append(cursor)
        case .openDup: self.reserve(max(cursor, instruction.p2))
        case .deferredSeek: self.reserve(max(cursor, instruction.p3))
        // A program can name a cursor that it never opens, in instructions that it never reaches.
        default: if instruction.opcode.usesCursor { self.reserve(cursor) }
        }
    }

    private func reserve(_ cursor: Int) {
        while self.contents.count <= cursor { self.contents.append(.relation(-1)) }
    }

    private func setContent(_ content: Content, of cursor: Int) {
        self.reserve(cursor)
        if case .relation(let known) = self.contents[cursor], known >= 0 {
            // The program opens the cursor several times. If it always opens the same table, keep the content.
            guard case .relation(let new) = content, self.isSame(known, new) else {
                self.contents[cursor] = .relation(0)
                return
            }
            return
        }
        self.contents[cursor] = content
    }

    private func isSame(_ first: Int, _ second: Int) -> Bool {
        let (first, second) = (self.relations[first], self.relations[second])
        return first.isTemporary == second.isTemporary && first.isOpen == second.isOpen
            && first.fields.map(\.origin) == second.fields.map(\.origin)
    }
}
