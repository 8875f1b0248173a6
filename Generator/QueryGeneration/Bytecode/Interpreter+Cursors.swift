/// Instructions that read and write rows.
extension Interpreter {
    func runCursorInstruction(_ instruction: Instruction, _ position: Int, _ state: inout MachineState) -> Int? {
        let (p1, p2, p3) = (instruction.p1, instruction.p2, instruction.p3)
        switch instruction.opcode {
        case .openRead, .openWrite, .openDup, .openPseudo, .vOpen, .changesCursor: self.move(p1, &state)
        case .openEphemeral:
            self.move(p1, &state)
            // Register P3 becomes an empty record, which later instructions can insert.
            if p3 > 0 { self.write(p3, Value(classes: .blob, origin: .unknown), &state) }
        case .nullRow:
            self.move(p1, &state)
            state.cursors[p1].canBeOnRow = false
            state.cursors[p1].canBeOnNullRow = true
        case .column, .vColumn:
            let value = self.column(p2, of: p1, state)
            if self.hasNoRows(p1, state) { return nil }
            self.write(p3, self.traced(value, on: state.cursors[p1]), &state)
        case .rowid, .idxRowid: self.write(p2, self.rowID(of: p1, state), &state)
        case .makeRecord:
            self.convert(instruction.p4, from: p1, &state)
            let record = self.recordRelations[position]!
            self.grow(record, with: (0..<p2).map { self.field(self.read(p1 + $0, state)) })
            self.write(p3, Value(classes: .blob, origin: .unknown, record: Int32(record)), &state)
        case .rowData, .sorterData:
            let record = Int32(max(0, self.relation(of: p1, state)))
            self.write(p2, Value(classes: .blob, origin: .unknown, record: record), &state)
        case .insert, .idxInsert: self.insert(instruction, position, &state)
        case .vUpdate: self.updateVirtualTable(instruction, position, state)
        case .deferredSeek: self.follow(index: p1, to: p3, &state)
        case .next:
            // The next row is in the same range, so keep what is known about the range.
            let (key, boundedField) = (state.cursors[p1].key, state.cursors[p1].boundedField)
            self.move(p1, &state)
            state.cursors[p1].key = key
            state.cursors[p1].boundedField = boundedField
            if boundedField == 0 { state.cursors[p1].notNull = 1 }
            self.enter(p2, state)
        case .seekScan:
            // SeekScan can replace the seek that follows it, so it can also jump to the target of that seek.
            self.enter(p2, state)
            self.enter(self.program[position + 1].p2, state)
        case .idxLE, .idxGT, .idxLT, .idxGE:
            self.useKey(instruction, position, state)
            self.enter(p2, state)
            self.limit(instruction, &state)
        case .vFilter:
            self.useArguments(instruction, position, state)
            self.positioned(instruction, position, &state)
        case .rewind, .seekGE, .seekGT, .seekLE, .seekLT, .seekRowid, .notExists, .found, .notFound, .noConflict:
            self.useKey(instruction, position, state)
            self.positioned(instruction, position, &state)
        default: self.failure = "it does not know SQLite's instruction " + instruction.p4
        }
        return position + 1
    }

    // MARK: Positions

    /// Discards everything that is known about a cursor's row, because the cursor moves.
    func move(_ cursor: Int, _ state: inout MachineState) {
        state.cursors[cursor] = Cursor()
        let owner = Int32(cursor + 1)
        state.facts.removeAll { $0.source >> 16 == owner }
        var register: Int = state.registers.count
        while register > 0 {
            register -= 1
            if state.registers[register].source >> 16 == owner { state.registers[register].source = 0 }
        }
    }

    /// Moves a cursor to a row, or jumps to P2 if there is none.
    private func positioned(_ instruction: Instruction, _ position: Int, _ state: inout MachineState) {
        self.move(instruction.p1, &state)
        // If the table is empty, Rewind jumps forward, to the end of a loop. If the table cannot be empty, the
        // instruction has another target, to which SQLite never jumps.
        let canJump = instruction.opcode == .rewind ? instruction.p2 > position : instruction.p2 > 0
        if canJump { self.enter(instruction.p2, state) }
        switch instruction.opcode {
        case .seekGE, .seekGT, .seekLE, .seekLT:
            let count = Int(instruction.p4) ?? 0
            state.cursors[instruction.p1].key = instruction.p3..<instruction.p3 + count
            let isLowerBound = instruction.opcode == .seekGE || instruction.opcode == .seekGT
            let isStrict = instruction.opcode == .seekGT || instruction.opcode == .seekLT
            if self.excludesNull(instruction, field: count - 1, isLowerBound, isStrict, state) {
                state.cursors[instruction.p1].boundedField = count - 1
                if count == 1 { state.cursors[instruction.p1].notNull = 1 }
            }
        default: break
        }
    }

    /// Returns `true` if a bound of a range excludes NULL from a field. NULL is less than all other values, so a field
    /// that is greater than a value is not NULL. In a descending index, greater values come first.
    private func excludesNull(
        _ instruction: Instruction, field: Int, _ isLowerBound: Bool, _ isStrict: Bool, _ state: MachineState
    ) -> Bool {
        guard case .relation(let relation) = self.contents[instruction.p1], relation > 0,
            field >= 0, field < min(64, self.relations[relation].fields.count),
            self.relations[relation].fields[field].isDescending != isLowerBound
        else { return false }
        let bound = self.read(instruction.p3 + field, state).classes
        return !bound.canBeNull || (isStrict && bound.isOnlyNull)
    }

    /// Records what is known about an index entry that is not beyond the end of a range.
    private func limit(_ instruction: Instruction, _ state: inout MachineState) {
        let (cursor, count) = (instruction.p1, Int(instruction.p4) ?? 0)
        let key = state.cursors[cursor].key
        guard key.lowerBound == instruction.p3 else { return }
        // If both bounds of the range contain the same registers, the fields are equal to these registers. The next
        // field may have its own bound.
        let isStrict = instruction.opcode == .idxGE || instruction.opcode == .idxLE
        let equal = max(0, min(key.count, isStrict ? count - 1 : count, 63))
        for field in 0..<equal where !self.read(key.lowerBound + field, state).classes.canBeNull {
            state.cursors[cursor].notNull |= 1 << UInt64(field)
        }
        let isLowerBound = instruction.opcode == .idxLT || instruction.opcode == .idxLE
        if state.cursors[cursor].boundedField == equal
            || count == equal + 1 && self.excludesNull(instruction, field: equal, isLowerBound, isStrict, state)
        {
            state.cursors[cursor].notNull |= 1 << UInt64(equal)
        }
    }

    /// Moves the cursor of a table to the row to which an index entry refers.
    private func follow(index: Int, to table: Int, _ state: inout MachineState) {
        self.move(table, &state)
        guard case .relation(let relation) = self.contents[index], relation > 0 else { return }
        for (position, field) in self.relations[relation].fields.enumerated() where field.origin.column != nil {
            let classes = self.column(position, of: index, state).classes
            guard !classes.canBeNull, field.classes.canBeNull else { continue }
            let source = Self.source(table, position, field.origin)
            state.facts.append(MachineState.Fact(source: source, classes: classes))
        }
    }

    // MARK: Fields

    /// Returns a number that identifies a field of a cursor's current row. A column has the same number in its table
    /// and in all indexes.
    private static func source(_ cursor: Int, _ field: Int, _ origin: Origin) -> Int32 {
        let field = origin.column.map { $0 & 0x7fff } ?? 0x8000 | field & 0x7fff
        return Int32(cursor + 1) << 16 | Int32(field)
    }

    private func field(_ value: Value) -> Relation.Field {
        Relation.Field(
            classes: value.classes, origin: value.origin, parameters: self.parameters(in: value),
            record: value.record, isJSON: value.isJSON,
            isComputed: value.writer >= 0
                && [.add, .subtract, .multiply, .divide].contains(self.program[Int(value.writer)].opcode),
            sources: value.sources)
    }

    /// Returns the value of ``Value/parameter`` for a field. A field can contain several parameters, as in
    /// `IN (:first, :second)`.
    private func parameter(of field: Relation.Field) -> Int32 {
        guard field.parameters.count > 1 else { return Int32(field.parameters.first ?? 0) }
        let known = self.parameterGroups.firstIndex(of: field.parameters)
        if known == nil { self.parameterGroups.append(field.parameters) }
        return -2 - Int32(known ?? self.parameterGroups.count - 1)
    }

    /// Returns the parameters whose values a register can contain.
    func parameters(in value: Value) -> [Int] {
        if value.parameter < -1 { return self.parameterGroups[-2 - Int(value.parameter)] }
        return value.parameter > 0 ? [Int(value.parameter)] : []
    }

    /// Returns the relation that a cursor reads, or -1 if it was never opened.
    private func relation(of cursor: Int, _ state: MachineState) -> Int {
        switch self.contents[cursor] {
        case .relation(let relation): return relation
        case .register(let register): return max(0, Int(self.read(register, state).record))
        }
    }

    /// Returns `true` if a cursor must be on a row of a temporary table into which no path has inserted so far. The
    /// path is unreachable until one does, and ``run()`` then follows it again.
    private func hasNoRows(_ cursor: Int, _ state: MachineState) -> Bool {
        let relation = self.relations[max(0, self.relation(of: cursor, state))]
        return relation.isTemporary && relation.fields.isEmpty && !relation.isOpen
            && !state.cursors[cursor].canBeOnNullRow
    }

    private func column(_ index: Int, of cursor: Int, _ state: MachineState) -> Value {
        let position = state.cursors[cursor]
        guard position.canBeOnRow else { return .null }
        let relation = max(0, self.relation(of: cursor, state))
        self.wasRead[relation] = true
        let fields = self.relations[relation].fields
        let (isTemporary, isOpen) = (self.relations[relation].isTemporary, self.relations[relation].isOpen)
        guard index < fields.count, !(isTemporary && isOpen) else {
            return isTemporary && !isOpen ? .null : Value(classes: .any, origin: .unknown)
        }
        let field = fields[index]
        var classes = field.classes
        if index < 64, position.notNull >> UInt64(index) & 1 != 0 { classes = classes.notNull }
        if position.canBeOnNullRow { classes = classes | .null }
        // Two fields of a temporary table can come from the same column in different rows.
        let source = Self.source(cursor, index, isTemporary ? .unknown : field.origin)
        if let fact = state.facts.first(where: { $0.source == source }) { classes = classes & fact.classes }
        return Value(
            classes: classes, isJSON: field.isJSON, origin: field.origin,
            parameter: self.parameter(of: field), source: source, record: field.record, sources: self.sources(of: field)
        )
    }

    private func rowID(of cursor: Int, _ state: MachineState) -> Value {
        let position = state.cursors[cursor]
        guard position.canBeOnRow else { return .null }
        let relation = max(0, self.relation(of: cursor, state))
        let origin = self.relations[relation].rowID
        return Value(
            classes: position.canBeOnNullRow ? .integer | .null : .integer, origin: origin,
            source: Self.source(cursor, 0x7fff, origin), sources: self.sources(of: origin))
    }

    // MARK: Writes

    /// Adds the possible values of a new row to a relation that the statement writes.
    private func grow(_ relation: Int, with fields: [Relation.Field]) {
        var hasGrown = false
        for (index, field) in fields.enumerated() {
            if index == self.relations[relation].fields.count {
                self.relations[relation].fields.append(field)
                self.relations[relation].fields[index].sources = self.sources(of: field)
                hasGrown = true
                continue
            }
            var known = self.relations[relation].fields[index]
            let classes = known.classes | field.classes
            let origin = known.origin.joined(with: field.origin, in: self.schema)
            let new = field.parameters.filter { !known.parameters.contains($0) }
            let record = Value.record(known.record, or: field.record)
            let isJSON = known.isJSON || field.isJSON
            let sources: Sources? = Sources.union(known.sources, self.sources(of: field))
            guard
                classes != known.classes || origin != known.origin || !new.isEmpty || record != known.record
                    || isJSON != known.isJSON || sources !== known.sources
            else { continue }
            known.sources = sources
            known.isJSON = isJSON
            known.record = record
            known.classes = classes
            known.origin = origin
            known.parameters += new
            self.relations[relation].fields[index] = known
            hasGrown = true
        }
        if hasGrown, self.wasRead[relation] { self.isStale = true }
    }

    /// Records that a relation has received a row about which nothing is known.
    private func open(_ relation: Int) {
        if !self.relations[relation].isOpen, self.wasRead[relation] { self.isStale = true }
        self.relations[relation].isOpen = true
    }

    private func insert(_ instruction: Instruction, _ position: Int, _ state: inout MachineState) {
        let row = self.read(instruction.p2, state)
        let record = max(0, Int(row.record))
        self.wasRead[record] = true
        let fields = self.relations[record].fields
        self.move(instruction.p1, &state)
        guard case .relation(let target) = self.contents[instruction.p1], target > 0 else { return }
        if self.relations[target].isTemporary {
            if self.relations[record].isOpen { self.open(target) }
            return self.grow(target, with: fields)
        }
        let columns = self.relations[target].fields
        for (index, field) in fields.enumerated() where index < columns.count {
            self.traceStore(field, in: columns[index].origin)
            if field.isComputed, let column = columns[index].origin.column { self.computedColumns.insert(column) }
            for parameter in field.parameters {
                self.uses[parameter, default: [:]][position << 8 | index] = Use(
                    strength: .stored, classes: columns[index].classes, origin: columns[index].origin)
            }
        }
        guard instruction.opcode == .insert else { return }
        let rowID = self.relations[target].rowID
        self.use(state, instruction.p3, at: position, Use(strength: .stored, classes: .integer, origin: rowID))
        self.adopt(columns, rowID, record: record, instruction, &state)
    }

    /// Gives the registers of a new row the types of the columns. RETURNING reads these registers, not the table.
    private func adopt(
        _ columns: [Relation.Field], _ rowID: Origin, record: Int, _ instruction: Instruction,
        _ state: inout MachineState
    ) {
        guard let source = self.recordRelations.first(where: { $0.value == record })?.key else { return }
        let first = self.program[source].p1
        for (index, column) in columns.enumerated() where first + index < state.registers.count {
            let register = first + index
            let classes = state.registers[register].classes & column.classes
            guard !classes.isEmpty else { continue }
            state.registers[register].classes = classes
            state.registers[register].origin = column.origin
            state.registers[register].sources = self.sources(of: column)
        }
        guard instruction.p3 < state.registers.count else { return }
        state.registers[instruction.p3].origin = rowID
        state.registers[instruction.p3].sources = self.sources(of: rowID)
    }

    // MARK: Uses of parameters

    /// Records how an instruction compares parameters with other values. The key of the seek or a field of the cursor
    /// can contain a parameter.
    private func useKey(_ instruction: Instruction, _ position: Int, _ state: MachineState) {
        let relation = max(0, self.relation(of: instruction.p1, state))
        switch instruction.opcode {
        case .seekRowid, .notExists:
            let key = Value(classes: .integer, origin: self.relations[relation].rowID)
            self.use(state, instruction.p3, at: position, Use(key))
            self.rowIDKeys.formUnion(self.parameters(in: self.read(instruction.p3, state)))
        case .rewind: break
        default:
            let (fields, rowID) = (self.relations[relation].fields, self.relations[relation].rowID)
            let count = Int(instruction.p4) ?? 0
            // Without P4, the key is a rowid or a record that MakeRecord has built.
            if count == 0 {
                self.rowIDKeys.formUnion(self.parameters(in: self.read(instruction.p3, state)))
                self.use(state, instruction.p3, at: position, Use(Value(classes: .integer, origin: rowID)))
            }
            for index in 0..<count where index < fields.count {
                let (register, field) = (instruction.p3 + index, fields[index])
                var use = Use(Value(classes: field.classes, origin: field.origin))
                use.checksUniqueness = instruction.opcode == .noConflict
                if field.parameters.isEmpty { self.use(state, register, at: position << 8 | index, use) }
                let key = self.read(register, state)
                if instruction.opcode != .noConflict, !self.relations[relation].isOpen {
                    let stored = Value(
                        classes: field.classes, isJSON: field.isJSON, origin: field.origin,
                        parameter: self.parameter(of: field), sources: self.sources(of: field))
                    self.record([stored, key], at: position << 8 | index & 0xff)
                }
                guard key.parameter == 0 else { continue }
                for parameter in field.parameters {
                    self.uses[parameter, default: [:]][position << 8 | index] = Use(key)
                }
            }
        }
    }

    /// Returns the virtual table that an instruction opens or changes.
    func virtualTable(_ instruction: Instruction) -> Relation? {
        guard var table = self.schema.virtualTables[instruction.p4] else { return nil }
        guard table.module == "fts3" || table.module == "fts4" else { return table }
        for (index, field) in table.fields.enumerated() {
            // This name of the rowid has no declared type, so the schema takes it for text.
            guard let column = field.origin.column.map({ self.schema.columns[$0] }), column.name == "docid",
                column.isHidden, !column.isConfigured
            else { continue }
            table.fields[index] = Relation.Field(classes: .integer)
        }
        return table
    }

    /// Records the values that a search passes to a virtual table.
    private func useArguments(_ instruction: Instruction, _ position: Int, _ state: MachineState) {
        // Register P3 contains the number of the plan, and the next one the number of arguments, which follow it.
        func constant(_ register: Int) -> Int {
            self.program[..<position].last { $0.opcode == .integer && $0.p2 == register }?.p1 ?? 0
        }
        let table = self.relations[max(0, self.relation(of: instruction.p1, state))]
        let plan = Array(instruction.p4.utf8)
        for index in 0..<constant(instruction.p3 + 1) {
            // MATCH and the functions for JSON expect text.
            var use = Use(strength: .operand, classes: .text)
            switch table.module {
            case "rtree", "rtree_i32":
                // The plan is empty for a search by ID. Otherwise, it has an operator and a digit for each argument.
                let column = 2 * index + 1 < plan.count ? Int(plan[2 * index + 1]) - Int(UInt8(ascii: "0")) + 1 : 0
                guard table.fields.indices.contains(column) else { break }
                use = Use(Value(classes: table.fields[column].classes, origin: table.fields[column].origin))
            case "fts3", "fts4":
                // Plans from 2 on begin with the text to match. All other arguments are IDs.
                if index > 0 || constant(instruction.p3) & 0xffff < 2 { use.classes = .integer }
            default: break
            }
            let register = instruction.p3 + 2 + index
            self.use(state, register, at: position << 8 | register & 0xff, use)
        }
    }

    /// Gives a parameter the type of an `id:` setting if its register becomes the rowid of a row.
    func useAsID(_ register: Int, at position: Int, _ state: MachineState) {
        guard let insert = self.program[position...].first(where: { $0.opcode == .insert && $0.p3 == register }) else {
            return
        }
        let rowID = self.relations[max(0, self.relation(of: insert.p1, state))].rowID
        guard let column = rowID.column, self.schema.columns[column].isID else { return }
        self.use(state, register, at: position, Use(strength: .stored, classes: .integer, origin: rowID))
    }

    private func updateVirtualTable(_ instruction: Instruction, _ position: Int, _ state: MachineState) {
        // The registers contain the old and the new rowid, and then the columns.
        guard let table = self.virtualTable(instruction) else { return }
        for (index, column) in table.fields.enumerated() where index + 2 < instruction.p2 {
            self.use(
                state, instruction.p3 + 2 + index, at: position << 8 | index,
                Use(strength: .stored, classes: column.classes, origin: column.origin))
        }
    }

    /// Adds the values of a result row to ``columns``.
    func addRow(_ first: Int, count: Int, _ state: MachineState) {
        for index in 0..<count {
            let value = self.read(first + index, state)
            if index == self.columns.count {
                self.columns.append(Relation.Field(classes: value.classes, origin: value.origin))
            } else {
                self.columns[index].classes = self.columns[index].classes | value.classes
                self.columns[index].origin = self.columns[index].origin.joined(with: value.origin, in: self.schema)
            }
            self.columns[index].sources = Sources.union(self.columns[index].sources, value.sources)
        }
    }
}
