/// Determines the possible results of a statement by running its bytecode with sets of possible values.
///
/// The interpreter runs each instruction for all states in which the program can reach it, until no new state appears.
/// Where two paths meet, it keeps only the knowledge that both share. Paths stay separate if they have different
/// constants in a register that determines jumps, such as the flag for a nonempty group. The interpreter can therefore
/// prove, for example, that the sum of a group is not NULL. ``ControlFlow`` limits where such a register
/// separates paths.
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

    /// The paths that have reached an instruction.
    private struct Arrivals {
        /// The flags that keep these paths apart, the most local one first.
        var separating: [Int]
        var maximumPaths: Int
        var paths: [(state: MachineState, isPending: Bool)] = []
    }

    /// The most instructions that one run follows. Tests lower it.
    @TaskLocal static var maximumSteps = 500_000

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
    /// The values of each flag that can have several, and the results of merging two flags.
    var flagSets: [[Int32]] = []
    var flagUnions: [Int: Int32] = [:]
    /// Registers that are part of a key for a seek.
    var keyRegisters: Set<Int> = []
    /// The cursors that read the row in a register.
    var cursorsOfRegister: [Int: [Int]] = [:]

    private(set) lazy var control = ControlFlow(self.program) { self.flagOfRegister[$0] != nil }
    private var arrivals: [Arrivals?]
    /// The instructions with pending paths, in ascending order.
    private var queue: [Int] = []
    private var isJumpTarget: [Bool]
    private var remainingSteps: Int = Interpreter.maximumSteps
    /// Why the analysis has given up, or `nil` if it has not.
    var failure: String?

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
        self.arrivals = Array(repeating: nil, count: program.count)
        self.isJumpTarget = Array(repeating: false, count: program.count + 1)
        self.contents = []
        self.prepare()
    }

    /// Runs the program. Returns `false` after a ``failure``.
    func run() -> Bool {
        let cursors = Array(repeating: Cursor(), count: self.contents.count)
        let flagCount = self.flagOfRegister.count + self.flagOfInstruction.count
        var flags = Array(repeating: MachineState.Flag.unwritten, count: flagCount)
        for once in self.flagOfInstruction.values { flags[once] = 0 }
        self.enter(0, MachineState(cursors: cursors, flags: flags))
        while true {
            self.isStale = false
            for index in self.wasRead.indices { self.wasRead[index] = false }
            var last: Int = -1
            while let next = self.dequeue(after: last) {
                last = next
                let paths = self.arrivals[next]!.paths
                self.arrivals[next]!.paths = paths.map { ($0.state, false) }
                for path in paths where path.isPending { self.follow(next, path.state) }
                if self.failure != nil { return false }
            }
            guard self.isStale else { return true }
            for instruction in self.arrivals.indices {
                guard let paths = self.arrivals[instruction]?.paths else { continue }
                self.arrivals[instruction]!.paths = paths.map { ($0.state, true) }
                self.queue.append(instruction)
            }
        }
    }

    /// Removes the next instruction from the queue. The analysis passes through a loop from its start to its end until
    /// nothing changes, so each pass carries all changes at once, and the instructions after the loop run only then.
    private func dequeue(after last: Int) -> Int? {
        guard let first = self.queue.first else { return nil }
        let end: Int = self.control.loopEnds[first]
        return self.queue.remove(at: self.queue.firstIndex { $0 > last && $0 <= end } ?? 0)
    }

    /// Adds an instruction to the queue, unless it was already analyzed for this state.
    func enter(_ instruction: Int, _ state: MachineState) {
        guard instruction < self.program.count else { return }
        var arrivals: Arrivals =
            self.arrivals[instruction].take()
            ?? Arrivals(
                separating: self.control.separatingRegisters(at: instruction).map { self.flagOfRegister[$0]! },
                maximumPaths: self.control.maximumPaths(at: instruction))
        defer { self.arrivals[instruction] = arrivals }
        guard self.add(state, to: &arrivals) else { return }
        // Merging paths loses only precision, and the least local flag says the least about this place.
        while arrivals.paths.count > arrivals.maximumPaths {
            let states: [MachineState] = arrivals.paths.map(\.state)
            let widest: Int? = arrivals.separating.lastIndex { flag in
                states.contains { MachineState.Flag.differ($0.flags[flag], states[0].flags[flag]) }
            }
            arrivals.separating.remove(at: widest ?? 0)
            arrivals.paths = []
            for state in states { _ = self.add(state, to: &arrivals) }
        }
        let place: Int = self.queue.firstIndex { $0 >= instruction } ?? self.queue.count
        if place == self.queue.count || self.queue[place] != instruction { self.queue.insert(instruction, at: place) }
    }

    /// Merges a state with the path that has the same flags, or adds a path. Returns `false` if nothing is new.
    private func add(_ state: MachineState, to arrivals: inout Arrivals) -> Bool {
        let separating: [Int] = arrivals.separating
        let known: Int? = arrivals.paths.firstIndex { path in
            !separating.contains { MachineState.Flag.differ(path.state.flags[$0], state.flags[$0]) }
        }
        guard let known else {
            arrivals.paths.append((state, true))
            return true
        }
        let hasNewFlags: Bool = self.join(&arrivals.paths[known].state.flags, with: state.flags)
        guard arrivals.paths[known].state.join(state, in: self.schema) || hasNewFlags else { return false }
        arrivals.paths[known].isPending = true
        return true
    }

    /// Runs instructions until the path ends or reaches the target of a jump.
    private func follow(_ start: Int, _ state: MachineState) {
        var state = state
        var position = start
        while position < self.program.count {
            self.remainingSteps -= 1
            if self.remainingSteps < 0 { self.failure = "that takes more than \(Self.maximumSteps) steps" }
            if let flow = self.flow { self.traceOperands(at: position, state, flow) }
            guard self.failure == nil, let next = self.run(position, &state) else { return }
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
        // The cursor in P3 reads only rows of this sorter. Its register says less, because the other terms of a
        // compound SELECT use it for their own records, and their paths meet wherever a coroutine yields.
        for instruction in self.program where instruction.opcode == .sorterData {
            guard instruction.p3 < self.contents.count, case .register = self.contents[instruction.p3] else { continue }
            self.contents[instruction.p3] = self.contents[instruction.p1]
        }
    }

    private func markTargets(of instruction: Instruction, at position: Int) {
        var targets: [Int] = []
        switch instruction.opcode {
        case .jump: targets = [instruction.p1, instruction.p2, instruction.p3]
        case .gosub, .yield: targets = [instruction.p2, position + 1]
        case .endCoroutine: targets = [position]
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
