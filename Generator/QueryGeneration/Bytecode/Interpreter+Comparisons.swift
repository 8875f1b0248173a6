/// The values that instructions compare.
extension Interpreter {
    /// All values that one instruction compares, after SQLite has converted them. None of them is only NULL.
    struct Comparison {
        struct Operand {
            var value: Value
            /// The numbers of the parameters that the value can be.
            var parameters: [Int]
        }

        /// Both operands.
        var operands: [Operand]
        var isEquality: Bool
    }

    /// Records the operands of an instruction that compares two registers.
    func recordComparison(_ instruction: Instruction, _ position: Int, _ state: MachineState) {
        // A window with RANGE compares a value with an empty string to find out whether it is a number.
        let previous = self.program[position - 1]
        if instruction.opcode == .ge, previous.opcode == .string8, previous.p2 == instruction.p1 { return }
        let values = [instruction.p3, instruction.p1].map { register in
            var value = self.read(register, state)
            // These bits of P5 are the affinity. A comparison treats all numeric ones alike.
            value.classes = Self.converted(value.classes, to: Unicode.Scalar(UInt8(min(instruction.p5 & 0x47, 0x43))))
            return value
        }
        self.record(values, at: position << 8, isEquality: instruction.opcode == .eq || instruction.opcode == .ne)
    }

    /// Records two values that an instruction compares, such as a key and a field of an index.
    func record(_ values: [Value], at place: Int, isEquality: Bool) {
        guard values.allSatisfy({ !$0.classes.notNull.isEmpty }) else { return }
        let known = self.comparisons[place]?.operands.map(\.value) ?? values
        let operands = zip(known, values).map { known, new in
            let value = known.joined(with: new, in: self.schema)
            return Comparison.Operand(value: value, parameters: self.parameters(in: value))
        }
        self.comparisons[place] = Comparison(operands: operands, isEquality: isEquality)
    }
}
