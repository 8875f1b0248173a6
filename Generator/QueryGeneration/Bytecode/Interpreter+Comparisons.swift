/// The values that instructions compare.
extension Interpreter {
    /// All values on one side of an instruction that compares, after SQLite has converted them.
    struct Operand {
        var value: Value
        /// The numbers of the parameters that the value can be.
        var parameters: [Int]
        /// The instruction that has computed the value, or `nil` if it is not known.
        var writer: Instruction?
        /// Whether the value is a point in time that `strftime` has written as a number, such as `'1798000000'`.
        var isFormattedNumber = false
        /// Whether the comparison uses a collation that is not one of SQLite's.
        var hasOwnCollation = false
        /// Whether the comparison converts text to a number if it can, or `nil` if earlier instructions decide that.
        var convertsText: Bool?
        /// Whether an instruction asks which value is less. The search of an index does not show that.
        var isOrdered = false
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
        self.record(values, at: position << 8, by: instruction)
    }

    /// Records two values that an instruction compares, such as a key and a field of an index.
    ///
    /// - Parameter instruction: The instruction, or `nil` if the first value is a field of an index.
    func record(_ values: [Value], at place: Int, by instruction: Instruction? = nil) {
        // P4 has the collation and the encoding, as in `BINARY-8`.
        let collation =
            instruction.map { String($0.p4.prefix { $0 != "-" }) } ?? values[0].origin.column.map {
                self.schema.columns[$0].collation
            } ?? ""
        guard values.allSatisfy({ !$0.classes.notNull.isEmpty }) else { return }
        let known = self.comparisons[place]?.map(\.value) ?? values
        self.comparisons[place] = zip(known, values).map { known, new in
            let value = known.joined(with: new, in: self.schema)
            return Operand(
                value: value, parameters: self.parameters(in: value),
                writer: value.writer < 0 ? nil : self.program[Int(value.writer)],
                isFormattedNumber: self.formatsNumber[Int(value.writer)] == true,
                hasOwnCollation: !["", "BINARY", "NOCASE", "RTRIM"].contains(collation.uppercased()),
                convertsText: instruction.map { $0.p5 & 0x47 >= 0x43 },
                isOrdered: [.lt, .le, .gt, .ge].contains(instruction?.opcode))
        }
    }

    /// The operands of each comparison, in the order of the program.
    var comparedOperands: [[Operand]] { self.comparisons.sorted { $0.key < $1.key }.map(\.value) }

    /// The values by which the statement sorts rows.
    var sortKeys: [Relation.Field] {
        self.program.filter(\.sorts).flatMap { sort -> [Relation.Field] in
            // P4 begins with the number of keys, as in `k(2,B,-B)`.
            guard let open = self.program.first(where: { $0.opcode == .openEphemeral && $0.p1 == sort.p1 }),
                let count = Int(open.p4.dropFirst(2).prefix(while: \.isNumber)),
                case .relation(let relation) = self.contents[sort.p1], relation > 0
            else { return [] }
            return Array(self.relations[relation].fields.prefix(count))
        }
    }

    /// Records whether a call of `strftime` always has a format that yields a number.
    func recordFormat(_ format: Value, at position: Int) {
        let isNumber = format.writer >= 0 && ["%s", "%J"].contains(self.program[Int(format.writer)].p4)
        self.formatsNumber[position] = isNumber && self.formatsNumber[position] != false
    }
}

extension Instruction {
    /// The register that receives a constant, a sum, or the result of a function, or `nil` for other instructions.
    var computedRegister: Int? {
        switch self.opcode {
        case .aggFinal: self.p1
        case .integer, .int64, .real, .string8, .string, .blob: self.p2
        case .add, .subtract, .multiply, .divide, .remainder, .concat, .function, .pureFunc, .aggValue: self.p3
        default: nil
        }
    }

    /// The name of the value in ``computedRegister``, for messages.
    var resultName: String {
        switch self.opcode {
        case .function, .pureFunc, .aggValue, .aggFinal: "the result of " + FunctionCall(self.p4).name
        case .add, .subtract, .multiply, .divide, .remainder, .concat: "a calculation"
        default: "a constant"
        }
    }
}
