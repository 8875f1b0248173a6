/// A place from which a statement gets a value.
enum Source: Hashable, Comparable {
    /// A stored column, by its index in ``Schema/columns``.
    case column(Int)
    /// A parameter, by its index from zero.
    case parameter(Int)
    /// A constant or a calculation, by the position of its instruction.
    case instruction(Int)

    var column: Int? { if case .column(let index) = self { index } else { nil } }
    var parameter: Int? { if case .parameter(let index) = self { index } else { nil } }
}

/// The sources that a value can have. This is an immutable class, so that the interpreter compares only addresses.
final class Sources: Sendable {
    let all: Set<Source>
    /// Whether the value can belong to the row of NULLs that an outer join adds.
    let canBeMissing: Bool

    static let missing = Sources([], canBeMissing: true)

    init(_ all: Set<Source>, canBeMissing: Bool = false) {
        self.all = all
        self.canBeMissing = canBeMissing
    }

    /// Returns the sources of both values, and `first` itself if `second` adds nothing.
    static func union(_ first: Sources?, _ second: Sources?) -> Sources? {
        guard let first, let second, first !== second else { return first ?? second }
        if first.all.isSuperset(of: second.all), first.canBeMissing || !second.canBeMissing { return first }
        return Sources(first.all.union(second.all), canBeMissing: first.canBeMissing || second.canBeMissing)
    }
}

extension Value {
    var sortedSources: [Source] { self.sources?.all.sorted() ?? [] }
}

/// How the values that a statement stores, compares, and returns follow from its columns, parameters, and constants.
///
/// A separate run of the interpreter records this, so that it cannot change the inferred types.
final class DataFlow {
    struct Comparison {
        var sides: [Value]
        var isEquality: Bool
        /// The index of `a` in ``sides`` for `a >= b` and its negation `a < b`, or `nil` for other comparisons.
        var boundedSide: Int?
    }

    let program: [Instruction]
    /// The position of the instruction that the interpreter is running.
    var position = 0
    /// The operands of each calculation in the order of the SQL, and the value of each check for NOT NULL.
    var operands: [Int: [Value]] = [:]
    /// The values that each column receives.
    var stores: [Int: Value] = [:]
    var comparisons: [Comparison] = []
    /// The values with which the statement looks up a rowid. They are not in ``comparisons``.
    var rowIDKeys: Set<Source> = []
    var results: [Value] = []
    /// The keys of each sorter and temporary index, with the names of their collations.
    var keys: [(collation: String, value: Value)] = []

    init(_ program: [Instruction]) { self.program = program }

    func instruction(_ source: Source) -> Instruction? {
        if case .instruction(let position) = source { self.program[position] } else { nil }
    }

    func operands(of source: Source) -> [Value] {
        if case .instruction(let position) = source { self.operands[position] ?? [] } else { [] }
    }

    var calculations: [Source] { self.operands.keys.sorted().map(Source.instruction) }

    /// Returns the operator or the function that computes a value, such as `+` or `sum`, or an empty string.
    func operation(_ source: Source) -> String {
        guard let instruction = self.instruction(source) else { return "" }
        return switch instruction.opcode {
        case .function, .pureFunc, .aggValue, .aggFinal: FunctionCall(instruction.p4).name
        case .add: "+"
        case .subtract: "-"
        case .multiply: "*"
        case .divide: "/"
        case .remainder: "%"
        case .concat: "||"
        case .cast: "cast"
        default: ""
        }
    }

    /// Returns the type in a CAST, or `nil` for other sources.
    func castType(_ source: Source) -> String? {
        guard let instruction = self.instruction(source), instruction.opcode == .cast else { return nil }
        return [0x41: "BLOB", 0x42: "TEXT", 0x44: "INTEGER", 0x45: "REAL"][instruction.p2] ?? "NUMERIC"
    }

    /// Returns a number or a string as SQL, or `nil` for other sources.
    func literal(_ source: Source) -> String? {
        guard let instruction = self.instruction(source) else { return nil }
        return switch instruction.opcode {
        case .integer: "\(instruction.p1)"
        case .int64: instruction.p4
        case .real: Double(instruction.p4)?.description
        case .string8: Schema.quoted(instruction.p4)
        default: nil
        }
    }

    /// Replaces each calculation that `isFollowed` accepts with the sources of its operands, until none is left.
    func leaves(of sources: [Source], through isFollowed: (Source) -> Bool) -> [Source] {
        var (pending, seen, leaves): ([Source], Set<Source>, [Source]) = (sources, [], [])
        while let source = pending.popLast() {
            guard seen.insert(source).inserted else { continue }
            let operands: [Value] = self.operands(of: source)
            if !operands.isEmpty, isFollowed(source) {
                pending += operands.flatMap(\.sortedSources)
            } else {
                leaves.append(source)
            }
        }
        return leaves.sorted()
    }
}
