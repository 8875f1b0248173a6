/// A transaction that appends to lists and reads them. Each value is appended only once.
package struct ListTransaction: Codable, Hashable, Sendable, CustomStringConvertible {
    package enum Step: Codable, Hashable, Sendable, CustomStringConvertible {
        case append(list: Int, value: Int)
        /// The values are `nil` until the transaction has succeeded.
        case read(list: Int, values: [Int]?)

        package var description: String {
            switch self {
            case .append(let list, let value): "append \(value) to list \(list)"
            case .read(let list, let values): "read list \(list) = \(values.map { "\($0)" } ?? "?")"
            }
        }
    }

    package var steps: [Step]

    package init(_ steps: [Step]) { self.steps = steps }

    package var description: String { self.steps.map(\.description).joined(separator: "; ") }

    /// The values that the transaction appends to each list, in order.
    var appends: [Int: [Int]] {
        var appends: [Int: [Int]] = [:]
        for case .append(let list, let value) in self.steps { appends[list, default: []].append(value) }
        return appends
    }
}
