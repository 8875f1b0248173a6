/// The possible content of a register.
struct Value {
    /// The possible storage classes of the value. A register that was never written has none.
    var classes = StorageClasses.none
    /// The storage classes of an aggregate function's first argument, if the register is its accumulator.
    var inputs = StorageClasses.none
    /// Whether the register can be the accumulator of an aggregate function that has received a row.
    var isStepped = false
    /// Whether the value is a number other than zero.
    var isNonZero = false
    /// Whether the value is text that no affinity converts to a number, such as a date.
    var isNeverNumber = false
    /// Whether the value can come from JSON.
    var isJSON = false
    var origin = Origin.none
    /// The position of the instruction that has computed the value, or -1 if there are several or it is not known.
    var writer: Int32 = -1
    /// The number of the parameter whose value the register can contain. Zero means none, and -1 means that different
    /// paths write different parameters. Lower numbers identify a group in ``Interpreter/parameterGroups``.
    var parameter: Int32 = 0
    /// Identifies the field of a cursor's current row from which the value was read. Zero means none.
    var source: Int32 = 0
    /// The relation whose row the register contains, or -1 if it contains no row.
    var record: Int32 = -1
    /// Where the value comes from, or `nil` unless the interpreter records a ``DataFlow``.
    var sources: Sources?

    static let null = Value(classes: .null)

    /// Whether the register was never written.
    var isUndefined: Bool { self.classes.isEmpty && !self.isStepped }

    /// Large statements spend most of their time here. SwiftPM runs the generator without optimization, which copies
    /// and retains each argument that is not a pointer.
    static func isSame(_ first: UnsafePointer<Value>, as second: UnsafePointer<Value>) -> Bool {
        first.pointee.classes.bits == second.pointee.classes.bits
            && first.pointee.inputs.bits == second.pointee.inputs.bits
            && first.pointee.source == second.pointee.source && first.pointee.origin == second.pointee.origin
            && first.pointee.isStepped == second.pointee.isStepped
            && first.pointee.isNonZero == second.pointee.isNonZero
            && first.pointee.parameter == second.pointee.parameter && first.pointee.record == second.pointee.record
            && first.pointee.isNeverNumber == second.pointee.isNeverNumber
            && first.pointee.writer == second.pointee.writer && first.pointee.isJSON == second.pointee.isJSON
            && first.pointee.sources === second.pointee.sources
    }

    func joined(with other: Value, in schema: Schema) -> Value {
        if self.isUndefined { return other }
        if other.isUndefined { return self }
        var result = self
        result.classes = self.classes | other.classes
        result.inputs = self.inputs | other.inputs
        result.isStepped = self.isStepped || other.isStepped
        result.isNonZero = self.isNonZero && other.isNonZero
        result.isNeverNumber = self.isNeverNumber && other.isNeverNumber
        result.isJSON = self.isJSON || other.isJSON
        result.origin = self.origin.joined(with: other.origin, in: schema)
        // Keep a parameter even if only one path has it, because the next instructions show how it is used.
        if self.parameter == 0 { result.parameter = other.parameter }
        if self.parameter != 0, other.parameter != 0, self.parameter != other.parameter { result.parameter = -1 }
        if self.source != other.source { result.source = 0 }
        if self.writer != other.writer { result.writer = -1 }
        result.record = Self.record(self.record, or: other.record)
        result.sources = Sources.union(self.sources, other.sources)
        return result
    }

    /// Returns ``record`` for a value that can be either of two. Relation 0 is ``Relation/unknown``.
    static func record(_ first: Int32, or second: Int32) -> Int32 {
        first < 0 || second < 0 || first == second ? max(first, second) : 0
    }
}

/// The possible state of a cursor.
struct Cursor {
    /// Whether the cursor can be on a row of its relation.
    var canBeOnRow = true
    /// Whether the cursor can be on the row of NULLs that an outer join adds.
    var canBeOnNullRow = false
    /// The registers that contain the key of the last seek, up to the first one that was overwritten.
    var key: Range<Int> = 0..<0
    /// The field from which a bound excludes NULL, in rows whose earlier fields are equal to the key. If there is none,
    /// this is -1.
    var boundedField = -1
    /// A bit mask of the fields that cannot be NULL in the current row.
    var notNull: UInt64 = 0

    func isSame(as other: Cursor) -> Bool {
        self.canBeOnRow == other.canBeOnRow && self.canBeOnNullRow == other.canBeOnNullRow && self.key == other.key
            && self.boundedField == other.boundedField && self.notNull == other.notNull
    }

    func joined(with other: Cursor) -> Cursor {
        Cursor(
            canBeOnRow: self.canBeOnRow || other.canBeOnRow,
            canBeOnNullRow: self.canBeOnNullRow || other.canBeOnNullRow,
            key: self.key == other.key ? self.key : 0..<0,
            boundedField: self.boundedField == other.boundedField ? self.boundedField : -1,
            notNull: self.notNull & other.notNull)
    }
}

/// The possible state of the virtual machine before an instruction runs.
struct MachineState {
    /// The storage classes that a field of a cursor's current row can have after a condition.
    struct Fact {
        var source: Int32
        var classes: StorageClasses
    }

    /// Special values for registers that determine jumps, such as flags and return addresses. Each number from -1
    /// on stands for itself, and -1 also for all other negative numbers.
    enum Flag {
        static let unknown = Int32.min
        static let null = Int32.min + 1
        /// `min()` or `max()` may skip the other columns of the row, because the row is not the first one.
        static let skip = Int32.min + 2
        /// The program writes the register before it reads it again.
        static let unwritten = Int32.min + 3
        /// This and the numbers below it stand for the elements of ``Interpreter/flagSets``.
        static let firstSet: Int32 = -2

        static func isSet(_ flag: Int32) -> Bool { flag <= self.firstSet && flag > self.unwritten }

        /// Returns `true` if two values keep their paths apart. Different sets do not, because sets keep growing.
        static func differ(_ first: Int32, _ second: Int32) -> Bool {
            first != second && !(self.isSet(first) && self.isSet(second))
        }
    }

    /// The registers. The list ends at the highest register that was written on a path to the instruction.
    var registers: [Value] = []
    var cursors: [Cursor]
    var flags: [Int32]
    var facts: [Fact] = []

    /// Returns the indexes at which the second list differs from the first, which is at least as long.
    private static func differences(_ first: [Value], _ second: [Value]) -> [Int] {
        first.withUnsafeBufferPointer { own in
            second.withUnsafeBufferPointer { others in
                let count: Int = others.count
                var (indexes, index): ([Int], Int) = ([], 0)
                guard let own = own.baseAddress, let others = others.baseAddress, own != others else { return indexes }
                while index < count {
                    if !Value.isSame(own + index, as: others + index) { indexes.append(index) }
                    index += 1
                }
                return indexes
            }
        }
    }

    /// Merges the state of another path to the same instruction, except for its flags. Returns `true` if this changes
    /// the state.
    mutating func join(_ other: MachineState, in schema: Schema) -> Bool {
        var hasChanged = false
        while self.registers.count < other.registers.count { self.registers.append(Value()) }
        for index in Self.differences(self.registers, other.registers) {
            var known: Value = self.registers[index]
            var joined: Value = known.joined(with: other.registers[index], in: schema)
            if Value.isSame(&joined, as: &known) { continue }
            self.registers[index] = joined
            hasChanged = true
        }
        for index in self.cursors.indices where !self.cursors[index].isSame(as: other.cursors[index]) {
            let joined = self.cursors[index].joined(with: other.cursors[index])
            if joined.isSame(as: self.cursors[index]) { continue }
            self.cursors[index] = joined
            hasChanged = true
        }
        if !self.facts.isEmpty {
            let facts = self.facts.compactMap { fact -> Fact? in
                guard let second = other.facts.first(where: { $0.source == fact.source }) else { return nil }
                return Fact(source: fact.source, classes: fact.classes | second.classes)
            }
            let isSame =
                facts.count == self.facts.count && zip(facts, self.facts).allSatisfy { $0.classes == $1.classes }
            if !isSame {
                self.facts = facts
                hasChanged = true
            }
        }
        return hasChanged
    }
}
