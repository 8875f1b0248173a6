/// The values that instructions compare.
extension Interpreter {
    /// All values on one side of an instruction that compares, after SQLite has converted them.
    struct Operand {
        var value: Value
        /// The numbers of the parameters that the value can be.
        var parameters: [Int]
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
        self.record(values, at: position << 8)
    }

    /// Records two values that an instruction compares, such as a key and a field of an index.
    func record(_ values: [Value], at place: Int) {
        guard values.allSatisfy({ !$0.classes.notNull.isEmpty }) else { return }
        let known = self.comparisons[place]?.map(\.value) ?? values
        self.comparisons[place] = zip(known, values).map { known, new in
            let value = known.joined(with: new, in: self.schema)
            return Operand(value: value, parameters: self.parameters(in: value))
        }
    }
}
