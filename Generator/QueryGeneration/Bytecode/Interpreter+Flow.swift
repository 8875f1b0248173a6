/// Records the ``DataFlow`` of a statement.
extension Interpreter {
    /// Runs the program instead of ``run()``. Returns `nil` if the analysis fails.
    func trace() -> DataFlow? {
        let flow = DataFlow(self.program)
        self.flow = flow
        guard self.run() else { return nil }
        flow.results = self.columns.map { Value(classes: $0.classes, sources: $0.sources) }
        flow.comparisons = self.comparisons.sorted { $0.key < $1.key }.map { place, operands in
            .init(
                sides: operands.map(\.value), isEquality: self.isEquality(at: place >> 8, field: place & 0xff),
                boundedSide: self.boundedSide(at: place >> 8, field: place & 0xff))
        }
        for open in self.program where open.opcode == .openEphemeral {
            guard case .relation(let relation) = self.contents[open.p1], relation > 0 else { continue }
            // P4 has the number of keys, and then their directions and collations, as in `k(2,B,-NOCASE)`.
            for (key, field) in zip(
                open.p4.dropLast().split(separator: ",").dropFirst(), self.relations[relation].fields)
            {
                let collation = String(key.trimmingPrefix("-").trimmingPrefix("N."))
                flow.keys.append((collation, Value(classes: field.classes, sources: field.sources)))
            }
        }
        return flow
    }

    /// Records the operands of an instruction that is about to run.
    func traceOperands(at position: Int, _ state: MachineState, _ flow: DataFlow) {
        let instruction: Instruction = self.program[position]
        flow.position = position
        var (registers, targets): ([Int], [Int]) = ([], [position])
        switch instruction.opcode {
        case .add, .subtract, .multiply, .divide, .remainder, .concat: registers = [instruction.p2, instruction.p1]
        case .cast: registers = [instruction.p1]
        case .haltIfNull: registers = [instruction.p3]
        case .seekRowid: return flow.rowIDKeys.formUnion(self.read(instruction.p3, state).sortedSources)
        case .function, .pureFunc:
            guard let count = self.calls[position]?.argumentCount else { return }
            registers = Array(instruction.p2..<instruction.p2 + count)
        case .aggStep where instruction.p5 > 0:
            registers = [instruction.p2]
            targets = self.calls.keys.filter {
                [.aggValue, .aggFinal].contains(self.program[$0].opcode) && self.program[$0].p1 == instruction.p3
            }
        default: return
        }
        let values: [Value] = registers.map { self.read($0, state) }
        for target in targets {
            flow.operands[target] = zip(flow.operands[target] ?? values, values).map {
                $0.joined(with: $1, in: self.schema)
            }
        }
    }

    func traceStore(_ field: Relation.Field, in column: Origin) {
        guard let flow = self.flow, let column = column.column else { return }
        let value = Value(classes: field.classes, sources: self.sources(of: field))
        flow.stores[column] = flow.stores[column]?.joined(with: value, in: self.schema) ?? value
    }

    /// Returns the sources of a value that the running instruction creates.
    func newSources(_ flow: DataFlow) -> Sources {
        let instruction: Instruction = self.program[flow.position]
        return Sources([instruction.opcode == .variable ? .parameter(instruction.p1 - 1) : .instruction(flow.position)])
    }

    func sources(of field: Relation.Field) -> Sources? { field.sources ?? self.sources(of: field.origin) }

    func sources(of origin: Origin) -> Sources? {
        self.flow == nil ? nil : origin.column.map { Sources([.column($0)]) }
    }

    /// Returns a value that a cursor has read, with the note that its row can be missing.
    func traced(_ value: Value, on cursor: Cursor) -> Value {
        guard let flow = self.flow, cursor.canBeOnNullRow else { return value }
        var value: Value = value
        value.sources = Sources.union(value.sources ?? (cursor.canBeOnRow ? self.newSources(flow) : nil), .missing)
        return value
    }

    private func boundedSide(at position: Int, field: Int) -> Int? {
        let instruction: Instruction = self.program[position]
        switch instruction.opcode {
        case .ge, .lt: return 0
        case .le, .gt: return 1
        case .seekGE, .seekLT, .idxGE, .idxLT, .seekLE, .seekGT, .idxLE, .idxGT:
            guard case .relation(let index) = self.contents[instruction.p1], index > 0,
                let key = self.relations[index].fields.dropFirst(field).first
            else { return nil }
            return [.seekGE, .seekLT, .idxGE, .idxLT].contains(instruction.opcode) == key.isDescending ? 1 : 0
        default: return nil
        }
    }

    private func isEquality(at position: Int, field: Int) -> Bool {
        switch self.program[position].opcode {
        case .eq, .ne, .found, .notFound: true
        // The search for equal fields ends at the same key, so no instruction computes another one in between.
        case .seekGE, .seekLE:
            [.idxGT, .idxLT].contains(self.program[position + 1].opcode)
                && field < Int(self.program[position + 1].p4) ?? 0
        default: false
        }
    }
}
