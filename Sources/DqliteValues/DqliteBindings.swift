/// The values of a statement's parameters, in order.
public struct DqliteBindings: Hashable, Sendable {
    /// The values.
    public private(set) var values: [DqliteValue]
    /// The reason why the statement cannot be sent, or `nil` if it can be sent.
    package private(set) var problem: String?
    /// The same without values, for the description of an error.
    package private(set) var reason: String?
    /// The meanings of some of the values, with their indexes.
    package private(set) var types: [(index: Int, type: TypedText)] = []

    /// Creates empty bindings.
    public init() { self.values = [] }

    /// Creates bindings with the given values.
    public init(_ values: [DqliteValue]) { self.values = values }

    /// The number of values.
    public var count: Int { self.values.count }

    /// Whether there are no values.
    public var isEmpty: Bool { self.values.isEmpty }

    /// Appends the value of the next parameter.
    public mutating func append(_ value: DqliteValue) { self.values.append(value) }

    /// Appends the value of the next parameter.
    ///
    /// The value must encode itself as exactly one value. If it does not, the statement fails with
    /// ``DqliteError/Code-swift.struct/invalidQuery``, because the following parameters would get the wrong values.
    @inlinable
    public mutating func append(_ value: some DqliteEncodable) {
        let count = self.values.count
        value.encode(into: &self)
        if self.values.count != count + 1 { self.noteWrongCount(after: count) }
    }

    /// Records that the parameter after the first `count` ones has not appended exactly one value.
    @usableFromInline
    mutating func noteWrongCount(after count: Int) {
        self.note("parameter \(count + 1) encoded itself as \(self.count - count) values instead of one")
    }

    /// Appends the values of other bindings, and keeps the reason why they cannot be sent.
    ///
    /// - Parameter source: The origin of the values, for the error message.
    package mutating func append(contentsOf other: DqliteBindings, from source: String) {
        if let reason = other.reason, let problem = other.problem {
            self.note("in \(source): \(reason)", withData: "in \(source): \(problem)")
        }
        self.types += other.types.map { ($0.index + self.count, $0.type) }
        self.values += other.values
    }

    /// Returns the values in a range of indexes, with their meanings.
    package subscript(range: Range<Int>) -> DqliteBindings {
        var part = DqliteBindings(Array(self.values[range]))
        part.types = self.types.filter { range.contains($0.index) }.map { ($0.index - range.lowerBound, $0.type) }
        return part
    }

    /// Records what the last value stands for.
    package mutating func noteLast(as type: TypedText) { self.types.append((self.count - 1, type)) }

    /// Records why the statement cannot be sent. Only the first reason is kept.
    ///
    /// - Parameter problem: A longer form of `reason` that may contain values.
    package mutating func note(_ reason: String, withData problem: String? = nil) {
        if self.problem == nil {
            self.reason = reason
            self.problem = problem ?? reason
        }
    }

    /// Records that SQLite cannot store the value of the next parameter. The statement fails with
    /// ``DqliteError/Code-swift.struct/invalidQuery``.
    ///
    /// - Parameter reason: A description of the problem, which becomes part of the error's message.
    public mutating func appendUnencodable(_ reason: String) {
        self.appendInvalid("its type cannot encode the value", withData: reason)
    }

    /// Like ``appendUnencodable(_:)``, with a reason that contains no value.
    package mutating func appendInvalid(_ reason: String, withData problem: String? = nil) {
        let parameter = "parameter \(self.values.count + 1): "
        self.note(parameter + reason, withData: parameter + (problem ?? reason))
        self.values.append(.null)
    }

    public static func == (left: DqliteBindings, right: DqliteBindings) -> Bool {
        left.values == right.values && left.problem == right.problem
    }

    public func hash(into hasher: inout Hasher) { hasher.combine(self.values) }
}
