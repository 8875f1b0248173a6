/// The loops, subroutines, and coroutines of a program, and the places at which each flag keeps paths apart.
///
/// If each flag separated paths everywhere, each subquery would multiply the number of paths through all others. A
/// wrong scope costs time or precision, but cannot make a result wrong.
struct ControlFlow {
    /// A subroutine or a coroutine.
    private struct Routine {
        var start = Int.max
        var end = -1
        var calls: [Int] = []
        var isCoroutine = false

        var body: ClosedRange<Int> { self.start...self.end }
        /// Whether this is one side of a compound SELECT that merges sorted rows. Only those have several callers.
        var isMerged: Bool { self.isCoroutine && self.calls.count > 1 }
    }

    /// The instructions for which a register can matter.
    private struct Scope {
        var register: Int
        /// The instructions that use the register.
        var span: ClosedRange<Int>
        /// The span, and the routines that it calls.
        var ranges: [ClosedRange<Int>]
    }

    /// The last instruction of the outermost loop around each instruction, or the instruction itself.
    private(set) var loopEnds: [Int] = []
    /// The routines, by the registers of their return addresses.
    private var routines: [Int: Routine] = [:]
    private var merged: [ClosedRange<Int>] = []
    /// The narrowest scope comes first.
    private var scopes: [Scope] = []

    /// - Parameter isFlag: Whether a register determines jumps.
    init(_ program: [Instruction], isFlag: (Int) -> Bool) {
        var uses: [Int: [Int]] = [:]
        var ends = Array(program.indices)
        for (position, instruction) in program.enumerated() {
            for register in instruction.flagRegisters where isFlag(register) {
                uses[register, default: []].append(position)
            }
            self.addToRoutine(instruction, at: position)
            // The last instruction returns from the constants to the start, only once.
            guard instruction.opcode.jumps, instruction.opcode != .gosub, position < program.count - 1,
                instruction.p2 > 0, instruction.p2 < position
            else { continue }
            ends[instruction.p2] = position
        }
        // SQLite wraps each subquery in a subroutine, even if nothing calls it.
        for (register, routine) in self.routines where routine.calls.isEmpty { uses[register] = nil }
        self.routines = self.routines.filter { $0.value.start <= $0.value.end }
        self.merged = self.routines.values.filter(\.isMerged).map(\.body)
        for routine in self.routines.values {
            // A subroutine before its caller is a subquery that several places share, and no loop.
            for call in routine.calls where routine.isCoroutine || call < routine.start {
                let first: Int = min(call, routine.start)
                ends[first] = max(ends[first], call, routine.end)
            }
        }
        while self.loopEnds.count < ends.count {
            let first: Int = self.loopEnds.count
            var (position, end) = (first, first)
            while position <= end { (position, end) = (position + 1, max(end, ends[position])) }
            self.loopEnds += Array(repeating: end, count: end + 1 - first)
        }
        self.scopes = uses.compactMap { self.scope(of: $0.key, usedAt: $0.value) }
            .sorted { ($0.span.count, $0.register) < ($1.span.count, $1.register) }
    }

    /// Returns the registers whose values keep the paths to an instruction apart, the most local one first.
    func separatingRegisters(at position: Int) -> [Int] {
        // The sides of a merge take turns in any order, so the flags around one say nothing about it.
        let side: ClosedRange<Int>? = self.merged.filter { $0.contains(position) }.min { $0.count < $1.count }
        return self.scopes.filter { scope in
            scope.ranges.contains { $0.contains(position) } && side?.covers(scope.span) != false
        }.map(\.register)
    }

    /// Returns the instructions that call a coroutine if it is one side of a merge, or else none.
    func callsOfMerge(_ register: Int) -> [Int] {
        self.routines[register].flatMap { $0.isMerged ? $0.calls : nil } ?? []
    }

    /// Returns the most paths that stay separate at an instruction. Each caller of a shared subquery needs its own.
    func maximumPaths(at position: Int) -> Int {
        self.routines.values.reduce(8) { count, routine in
            routine.isCoroutine || !routine.body.contains(position)
                ? count : count + routine.calls.count { $0 > routine.end }
        }
    }

    private mutating func addToRoutine(_ instruction: Instruction, at position: Int) {
        var routine: Routine = self.routines[instruction.p1] ?? Routine()
        switch instruction.opcode {
        case .gosub:
            routine.calls.append(position)
            routine.start = min(routine.start, instruction.p2)
        // Only the caller of a coroutine has an address for its end.
        case .yield where instruction.p2 > 0: routine.calls.append(position)
        case .initCoroutine:
            routine.start = instruction.p3
            routine.isCoroutine = true
        case .return, .endCoroutine: routine.end = position
        default: return
        }
        self.routines[instruction.p1] = routine
    }

    private func scope(of register: Int, usedAt uses: [Int]) -> Scope? {
        var span: ClosedRange<Int> = uses[0]...uses[uses.count - 1]
        if let routine = self.routines[register] {
            if routine.isMerged { return nil }
            if !routine.isCoroutine { span = routine.body }
        } else {
            // A call uses the registers that its subroutine shares with the caller, as when it resets a group.
            for routine in self.routines.values
            where !routine.isCoroutine && uses.contains(where: { routine.body.contains($0) })
                && !uses.allSatisfy({ routine.body.contains($0) })
            {
                for call in routine.calls { span = min(span.lowerBound, call)...max(span.upperBound, call) }
            }
        }
        var (ranges, index): ([ClosedRange<Int>], Int) = ([span], 0)
        while index < ranges.count {
            let range: ClosedRange<Int> = ranges[index]
            for routine in self.routines.values
            where routine.calls.contains(where: { range.contains($0) })
                && !ranges.contains(where: { $0.covers(routine.body) })
            {
                ranges.append(routine.body)
            }
            index += 1
        }
        return Scope(register: register, span: span, ranges: ranges)
    }
}

extension ClosedRange<Int> {
    fileprivate func covers(_ other: Self) -> Bool {
        self.lowerBound <= other.lowerBound && other.upperBound <= self.upperBound
    }
}

extension Instruction {
    /// The registers whose exact value the instruction sets or needs.
    fileprivate var flagRegisters: [Int] {
        switch self.opcode {
        case .if, .ifNot, .ifPos, .gosub, .return, .initCoroutine, .yield, .endCoroutine, .collSeq: [self.p1]
        case .integer: [self.p2]
        case .null, .beginSubrtn: Array(self.p2...max(self.p2, self.p3))
        case .sCopy, .intCopy: [self.p1, self.p2]
        case .copy: Array(self.p1...self.p1 + self.p3) + Array(self.p2...self.p2 + self.p3)
        case .move: Array(self.p1..<self.p1 + self.p3) + Array(self.p2..<self.p2 + self.p3)
        default: []
        }
    }
}
