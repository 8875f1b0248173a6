import DqliteClient
import Foundation

@testable import GoldenQueries

/// A call to a generated function.
struct GoldenCall {
    var caseName: String
    var function: String
    var run: (DqliteConnection, SampleArguments) async throws -> Any
}

extension [GoldenCall] {
    mutating func add<Result>(
        _ caseName: String, _ function: String,
        _ run: @escaping (DqliteConnection, SampleArguments) async throws -> Result
    ) {
        self.append(
            GoldenCall(caseName: caseName, function: function) { try await run($0, $1) })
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
    private var count = 0

    init(round: Int) { self.round = round }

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
            self.round == 4 ? self.count + 6 : (self.count + self.round - 1) % 6 + 1)
    }

    fileprivate func sample<Value>(_ type: Value.Type, _ number: Int) -> Value {
        if let optional = type as? any OptionalSample.Type {
            return optional.sample(self.isEmpty ? nil : number, self) as! Value
        }
        if let cases = (type as? any CaseIterable.Type).map({ Self.cases($0) }) {
            return cases[number % cases.count] as! Value
        }
        let date = Date(timeIntervalSince1970: 1_703_980_800 + 86_400 * Double(number))
        let samples: [Any] = [
            number, Int32(number), Double(number) + 0.5, Float(number) + 0.5, "\(number)", [UInt8(number)],
            number.isMultiple(of: 2), DqliteValue.integer(Int64(number)), OwnAuthorID(rawValue: number),
            Day(rawValue: "day \(number)"), date, DqliteDay(String(date.description.prefix(10)))!,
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
