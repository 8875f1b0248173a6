internal import CDqliteSQLite
package import DqliteProtocol

/// A function or a collation that the application has written in Swift.
package struct Definition: Sendable {
    package enum Body: Sendable {
        case scalar(argumentCount: Int, isDeterministic: Bool, @Sendable (Call) throws -> Void)
        /// The closure is called for each group of rows.
        case aggregate(argumentCount: Int, @Sendable () -> Accumulator)
        /// The closure compares two texts in UTF-8, and returns a number with the sign of their difference.
        case collation(@Sendable (UnsafeRawBufferPointer, UnsafeRawBufferPointer) -> Int)
    }

    /// The state of an aggregate for one group of rows.
    package final class Accumulator {
        fileprivate let step: (Call) throws -> Void
        fileprivate let finish: (Call) throws -> Void

        package init(step: @escaping (Call) throws -> Void, finish: @escaping (Call) throws -> Void) {
            self.step = step
            self.finish = finish
        }
    }

    /// The arguments and the result of one call. It is valid only during that call.
    package struct Call {
        fileprivate let context: OpaquePointer?
        fileprivate var arguments: UnsafeMutablePointer<OpaquePointer?>?

        /// Returns an argument, counted from zero, as one of SQLite's five storage classes.
        package func argument(_ index: Int) throws(EngineError) -> ValueView {
            let value = self.arguments?[index]
            let view: ValueView? =
                switch sqlite3_value_type(value) {
                case SQLITE_INTEGER: .integer(sqlite3_value_int64(value))
                case SQLITE_FLOAT: .real(sqlite3_value_double(value))
                case SQLITE_TEXT: Statement.text(value).map { .text($0) }
                case SQLITE_BLOB: Statement.blob(value).map { .blob($0) }
                default: .null
                }
            guard let view else { throw EngineError(code: FailureCode.outOfMemory, message: "out of memory") }
            return view
        }

        /// Lets the statement fail.
        func fail(_ message: String) { sqlite3_result_error(self.context, message, -1) }

        /// Sets the result, which is NULL otherwise.
        package func finish(_ value: ValueView) {
            // SQLite defines SQLITE_TRANSIENT, which makes it copy the value, as a cast of this number.
            let copies = unsafeBitCast(-1, to: sqlite3_destructor_type.self)
            switch value {
            case .null: sqlite3_result_null(self.context)
            case .integer(let number), .unixTime(let number): sqlite3_result_int64(self.context, number)
            case .boolean(let value): sqlite3_result_int64(self.context, value ? 1 : 0)
            case .real(let number): sqlite3_result_double(self.context, number)
            case .text(let bytes), .iso8601(let bytes):
                let text = Statement.address(bytes).assumingMemoryBound(to: CChar.self)
                sqlite3_result_text64(self.context, text, UInt64(bytes.count), copies, UInt8(SQLITE_UTF8))
            case .blob(let bytes):
                sqlite3_result_blob64(self.context, Statement.address(bytes), UInt64(bytes.count), copies)
            }
        }
    }

    package let key: DefinitionKey
    let version: Int
    package let body: Body
    /// The number of arguments, or zero for a collation.
    let argumentCount: Int

    package init(_ name: String, version: Int, _ body: Body) {
        self.version = version
        self.body = body
        switch body {
        case .scalar(let count, _, _), .aggregate(let count, _):
            self.key = DefinitionKey(.function, name)
            self.argumentCount = count
        case .collation:
            self.key = DefinitionKey(.collation, name)
            self.argumentCount = 0
        }
    }

    /// Returns a collation with the order of BINARY.
    static func bytewise(_ name: String) -> Definition {
        Definition(
            name, version: 1, .collation { $0.elementsEqual($1) ? 0 : $0.lexicographicallyPrecedes($1) ? -1 : 1 })
    }

    /// Adds the definition to a connection, and returns SQLite's result code.
    func register(on handle: OpaquePointer?, progress: Progress? = nil) -> Int32 {
        let registration = Unmanaged.passRetained(Registration(self, progress))
        let (name, count, data) = (self.key.name, Int32(self.argumentCount), registration.toOpaque())
        let release: @convention(c) (UnsafeMutableRawPointer?) -> Void = {
            Unmanaged<Registration>.fromOpaque($0!).release()
        }
        // A closure may have no side effects, so a schema that is not trusted may call it too.
        let flags = SQLITE_UTF8 | SQLITE_INNOCUOUS
        switch self.body {
        case .scalar(_, let isDeterministic, _):
            return sqlite3_create_function_v2(
                handle, name, count, flags | (isDeterministic ? SQLITE_DETERMINISTIC : 0), data,
                { Registration.of(sqlite3_user_data($0)).run(Call(context: $0, arguments: $2)) }, nil, nil, release)
        case .aggregate:
            return sqlite3_create_function_v2(
                handle, name, count, flags, data, nil,
                { Registration.of(sqlite3_user_data($0)).run(Call(context: $0, arguments: $2)) },
                { Registration.of(sqlite3_user_data($0)).finish(Call(context: $0)) }, release)
        case .collation:
            let result = sqlite3_create_collation_v2(
                handle, name, SQLITE_UTF8, data,
                { data, leftCount, left, rightCount, right in
                    Registration.of(data).compare(
                        UnsafeRawBufferPointer(start: left, count: Int(leftCount)),
                        UnsafeRawBufferPointer(start: right, count: Int(rightCount)))
                }, release)
            // Unlike the other functions, this one does not release its data after a failure.
            if result != SQLITE_OK { registration.release() }
            return result
        }
    }
}

extension Definition {
    /// A wrong argument or result of a function, in words that contain no value.
    package struct Mistake: Error, CustomStringConvertible {
        package let description: String

        package init(_ description: String) { self.description = description }
    }
}

/// A definition on one connection.
///
/// SQLite counts a call as one instruction, however long it takes. A query therefore yields to others after each call.
private final class Registration {
    private let definition: Definition
    private let progress: Progress?

    init(_ definition: Definition, _ progress: Progress?) {
        self.definition = definition
        self.progress = progress
    }

    static func of(_ data: UnsafeMutableRawPointer?) -> Registration {
        Unmanaged<Registration>.fromOpaque(data!).takeUnretainedValue()
    }

    /// Calls a scalar function, or passes a row to an aggregate.
    func run(_ call: Definition.Call) {
        self.reportingErrors(to: call) {
            switch self.definition.body {
            case .scalar(_, _, let body): try body(call)
            case .aggregate(_, let begin):
                guard let slot = Self.slot(of: call, creating: true) else {
                    return sqlite3_result_error_nomem(call.context)
                }
                if slot.pointee == nil { slot.pointee = Unmanaged.passRetained(begin()) }
                try slot.pointee?.takeUnretainedValue().step(call)
            case .collation: break
            }
        }
    }

    /// Ends an aggregate. SQLite also calls this if the statement has failed.
    func finish(_ call: Definition.Call) {
        guard case .aggregate(_, let begin) = self.definition.body else { return }
        let accumulator = Self.slot(of: call, creating: false)?.pointee?.takeRetainedValue() ?? begin()
        self.reportingErrors(to: call) { try accumulator.finish(call) }
    }

    func compare(_ left: UnsafeRawBufferPointer, _ right: UnsafeRawBufferPointer) -> Int32 {
        guard case .collation(let body) = self.definition.body else { return 0 }
        defer { self.progress?.stopFlag.yieldToOthers() }
        return Int32(body(left, right).signum())
    }

    private static func slot(
        of call: Definition.Call, creating: Bool
    ) -> UnsafeMutablePointer<Unmanaged<Definition.Accumulator>?>? {
        let size = creating ? MemoryLayout<Unmanaged<Definition.Accumulator>?>.size : 0
        return sqlite3_aggregate_context(call.context, Int32(size))?
            .assumingMemoryBound(to: Unmanaged<Definition.Accumulator>?.self)
    }

    private func reportingErrors(to call: Definition.Call, _ body: () throws -> Void) {
        do {
            try body()
        } catch let error as EngineError where error.code == FailureCode.outOfMemory {
            sqlite3_result_error_nomem(call.context)
        } catch {
            let message = "\(self.definition.key.name): \(error)"
            if error is Definition.Mistake { self.progress?.mistake = message }
            call.fail(message)
        }
        self.progress?.stopFlag.yieldToOthers()
    }
}
