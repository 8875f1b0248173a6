import DqliteClient
import Foundation

@testable import GoldenQueries

/// A call to a generated function.
struct GoldenCall {
    var caseName: String
    var function: String
    var isDeprecated: Bool
    var run: (DqliteConnection, SampleArguments) async throws -> Any
}

/// Calling ``all`` through this protocol causes no warning about the deprecated functions.
protocol GoldenCallList {
    static var all: [GoldenCall] { get }
}

extension [GoldenCall] {
    mutating func add<Result>(
        _ caseName: String, _ function: String, isDeprecated: Bool,
        _ run: @escaping (DqliteConnection, SampleArguments) async throws -> Result
    ) {
        self.append(
            GoldenCall(caseName: caseName, function: function, isDeprecated: isDeprecated) { try await run($0, $1) })
    }
}

/// Chooses a different value for each argument of a call, and records them.
final class SampleArguments {
    struct Argument {
        var label: String
        var values: [DqliteValue]
    }

    /// The first four rounds use the keys of existing rows. The next one uses new keys. The last one passes `nil` and
    /// empty lists where it can.
    static let rounds = 0..<6

    private(set) var arguments: [Argument] = []
    /// The arguments of each row to insert, or `nil` if the function takes no rows.
    private(set) var rows: [[Argument]]?
    private let round: Int
    private let isDeprecated: Bool
    private var count = 0

    /// - Parameter isDeprecated: Whether the function repeats an earlier one, whose new keys are therefore taken.
    init(round: Int, isDeprecated: Bool) {
        self.round = round
        self.isDeprecated = isDeprecated
    }

    private var isEmpty: Bool { self.round == 5 }

    func value<Value: DqliteEncodable>(_ label: String) -> Value {
        let value = self.next(Value.self)
        self.arguments.append(Argument(label: label, values: [DqliteValue(encoding: value)]))
        return value
    }

    func list<Value: DqliteEncodable>(_ label: String) -> [Value] {
        let values = (0..<(self.isEmpty ? 0 : 2)).map { _ in self.next(Value.self) }
        self.arguments.append(Argument(label: label, values: values.map { DqliteValue(encoding: $0) }))
        return values
    }

    func rows<Row>(_ row: () -> Row) -> [Row] {
        self.rows = []
        return (0..<(self.isEmpty ? 0 : 2)).map { _ in
            let result = row()
            self.rows?.append(self.arguments)
            self.arguments = []
            return result
        }
    }

    private func next<Value>(_: Value.Type) -> Value {
        self.count += 1
        return self.sample(
            Value.self,
            self.round == 4 ? self.count + (self.isDeprecated ? 16 : 6) : (self.count + self.round - 1) % 6 + 1)
    }

    fileprivate func sample<Value>(_ type: Value.Type, _ number: Int) -> Value {
        if let optional = type as? any OptionalSample.Type {
            return optional.sample(self.isEmpty ? nil : number, self) as! Value
        }
        if let cases = (type as? any CaseIterable.Type).map({ Self.cases($0) }) {
            return cases[number % cases.count] as! Value
        }
        // A deprecated function takes a `DqliteValue` even for a column that must contain a date.
        let date = Date(timeIntervalSince1970: 1_703_980_800 + 86_400 * Double(number))
        let untyped = self.isDeprecated ? DqliteValue(encoding: date) : .integer(Int64(number))
        let samples: [Any] = [
            number, Int32(number), Double(number) + 0.5, Float(number) + 0.5, "\(number)", [UInt8(number)],
            number.isMultiple(of: 2), untyped, OwnAuthorID(rawValue: number),
            Day(rawValue: "day \(number)"), date,
        ]
        return samples.first { Swift.type(of: $0) == type } as! Value
    }

    private static func cases(_ type: (some CaseIterable).Type) -> [Any] { Array(type.allCases) }
}

private protocol OptionalSample {
    static func sample(_ number: Int?, _ arguments: SampleArguments) -> Self
}

extension Optional: OptionalSample {
    fileprivate static func sample(_ number: Int?, _ arguments: SampleArguments) -> Self {
        number.map { arguments.sample(Wrapped.self, $0) }
    }
}

extension DqliteValue {
    init(encoding value: some DqliteEncodable) {
        var bindings = DqliteBindings()
        value.encode(into: &bindings)
        self = bindings.values[0]
    }
}
