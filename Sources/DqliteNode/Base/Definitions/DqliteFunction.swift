package import DqliteEngine
import DqliteProtocol
public import DqliteValues
import NIOCore

/// A SQL function that is written in Swift. Add it to ``DqliteNodeConfiguration/functions`` on all nodes.
///
/// The types of the closure's parameters determine the arguments. If an argument is NULL, but its type is not optional,
/// the result is NULL, and an aggregate skips the row. An argument of another type fails the statement, and so does an
/// error that the closure throws.
///
/// The closure runs on the threads of the databases, possibly on several at once, and cannot be interrupted. It must
/// not use a database or have side effects, because a read can run again. See `docs/functions.md`.
///
/// The name cannot be `changes`, `total_changes`, or `last_insert_rowid`.
///
/// A local read or a live query moves to the leader if its own node lacks the function. A closure that is not
/// repeatable cannot move, so its call fails with a temporary error, and the next second's calls run on the leader.
public struct DqliteFunction: Sendable {
    package let definition: Definition
    package let argumentTypes: [Any.Type]
    package let resultType: Any.Type

    private init(_ definition: Definition, _ argumentTypes: [Any.Type], _ resultType: Any.Type) {
        self.definition = definition
        self.argumentTypes = argumentTypes
        self.resultType = resultType
    }

    /// Creates a scalar function.
    ///
    /// ```swift
    /// DqliteFunction("fold", isDeterministic: true) { (text: String) in text.lowercased() }
    /// ```
    /// - Parameters:
    ///   - name: The name in SQL. It can replace one of SQLite's own functions.
    ///   - version: Raise this number whenever a result changes. A node does not use the function in a database whose
    ///     schema depends on another version.
    ///   - isDeterministic: Whether the same arguments always lead to the same result, or to the same error. Indexes
    ///     and generated columns can use only such functions.
    ///   - body: Returns the result.
    public init<each Argument: DqliteDecodable, Output: DqliteEncodable>(
        _ name: String, version: Int = 1, isDeterministic: Bool = false,
        _ body: @escaping @Sendable (repeat each Argument) throws -> Output
    ) {
        var types: [Any.Type] = []
        for type in repeat (each Argument).self { types.append(type) }
        let scalar = Definition.Body.scalar(argumentCount: types.count, isDeterministic: isDeterministic) { call in
            try Arguments.with(call) { arguments in
                try call.finish(encoding: try body(repeat try arguments.next((each Argument).self)))
            }
        }
        self.init(Definition(name, version: version, scalar), types, Output.self)
    }

    /// Creates an aggregate function. It cannot be used with OVER.
    ///
    /// - Parameters:
    ///   - name: The name in SQL. It can replace one of SQLite's own functions.
    ///   - version: Raise this number whenever a result changes.
    ///   - initial: The state of each group before its first row.
    ///   - step: Adds the arguments of a row to the state.
    ///   - result: Returns the result of a group, which may have no rows.
    public static func aggregate<State: Sendable, each Argument: DqliteDecodable, Output: DqliteEncodable>(
        _ name: String, version: Int = 1, initial: State,
        step: @escaping @Sendable (inout State, repeat each Argument) throws -> Void,
        result: @escaping @Sendable (State) throws -> Output
    ) -> DqliteFunction {
        var types: [Any.Type] = []
        for type in repeat (each Argument).self { types.append(type) }
        let aggregate = Definition.Body.aggregate(argumentCount: types.count) {
            var state = initial
            return Definition.Accumulator { call in
                try Arguments.with(call) { arguments in
                    try step(&state, repeat try arguments.next((each Argument).self))
                }
            } finish: { call in
                try Arguments.with(call) { _ in try call.finish(encoding: try result(state)) }
            }
        }
        return DqliteFunction(Definition(name, version: version, aggregate), types, Output.self)
    }
}

/// Decodes the arguments of a call in order.
private struct Arguments {
    /// An argument is NULL, but its type is not optional.
    private struct Null: Error {}

    private static let columns = DqliteColumns(names: ["argument"])
    private static let noBytes = RowMemory(columns: Self.columns, part: ByteBuffer(), encoding: .protobuf)

    private let call: Definition.Call
    private var count = 0

    /// Runs the application's code for a call. It ends without a result at a NULL that its type cannot represent.
    static func with(_ call: Definition.Call, _ body: (inout Arguments) throws -> Void) throws {
        var arguments = Arguments(call: call)
        do {
            try body(&arguments)
        } catch is Null {
        } catch {
            throw error.localizedText.map(CallError.init) ?? error
        }
    }

    mutating func next<Argument: DqliteDecodable>(_: Argument.Type) throws -> Argument {
        var memory = Self.noBytes
        func copy(_ bytes: UnsafeRawBufferPointer) -> Range<Int> {
            memory = RowMemory(columns: Self.columns, part: ByteBuffer(bytes: bytes), encoding: .protobuf)
            return 0..<bytes.count
        }
        let content: DqliteCell.Content =
            switch try self.call.argument(self.count) {
            case .integer(let number): .integer(number)
            case .real(let number): .real(number)
            case .text(let bytes): .text(copy(bytes))
            case .blob(let bytes): .blob(copy(bytes))
            default: .null
            }
        self.count += 1
        let cell = DqliteCell(memory: memory, columnIndex: 0, content: content, file: #fileID, line: #line)
        do throws(DqliteDecodingError) {
            return try Argument.decode(from: cell)
        } catch {
            if cell.dataType == .null { throw Null() }
            let problem = error.code == .typeMismatch ? "not" : "but not a valid"
            throw Definition.Mistake("argument \(self.count) is \(cell.dataType), \(problem) \(Argument.self)")
        }
    }
}

private struct CallError: Error, CustomStringConvertible {
    let description: String
}

extension Definition.Call {
    fileprivate func finish(encoding output: some DqliteEncodable) throws {
        var bindings = DqliteBindings()
        bindings.append(output)
        if let problem = bindings.problem {
            let text = problem.replacing("parameter 1", with: "the result", maxReplacements: 1)
            throw problem == bindings.reason ? Definition.Mistake(text) as any Error : CallError(description: text)
        }
        switch bindings.values[0] {
        case .null: self.finish(.null)
        case .integer(let number): self.finish(.integer(number))
        case .real(let number): self.finish(.real(number))
        case .text(var text): text.withUTF8 { self.finish(.text(UnsafeRawBufferPointer($0))) }
        case .blob(let bytes): bytes.withUnsafeReadableBytes { self.finish(.blob($0)) }
        }
    }
}
