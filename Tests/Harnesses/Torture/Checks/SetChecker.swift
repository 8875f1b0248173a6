/// An operation on sets that only grow.
package enum SetAction: Codable, Hashable, Sendable {
    /// Adds a value. Each value is added only once.
    case add(set: Int, value: Int)
    /// Reads all values of a set. They are `nil` if the read failed.
    case read(set: Int, [Int]?)
}

/// Checks that every read returns all values that were acknowledged before it began. No read may return a value twice,
/// or a value that was never added.
package enum SetChecker {
    package static func check(_ history: [Operation<SetAction>]) -> [Violation] {
        var adds: [Int: [Int: Operation<SetAction>]] = [:]
        var reads: [Int: [(operation: Operation<SetAction>, values: [Int])]] = [:]
        for operation in history {
            switch operation.action {
            case .add(let set, let value): adds[set, default: [:]][value] = operation
            case .read(let set, let values?) where operation.outcome == .acknowledged:
                reads[set, default: []].append((operation, values))
            case .read: break
            }
        }
        return reads.sorted { $0.key < $1.key }.flatMap { set, reads in
            Self.check(reads, adds[set] ?? [:], "set \(set)")
        }
    }

    private static func check(
        _ reads: [(operation: Operation<SetAction>, values: [Int])], _ adds: [Int: Operation<SetAction>], _ name: String
    ) -> [Violation] {
        var violations: [Violation] = []
        // For each value, the end of the earliest read that saw it.
        var firstSeen: [Int: Duration] = [:]
        for (operation, values) in reads {
            for value in values { firstSeen[value] = min(firstSeen[value] ?? operation.ended, operation.ended) }
        }
        for (operation, values) in reads {
            let readName = "\(name), read \(operation.began.text)–\(operation.ended.text) by client \(operation.client)"
            let seen = Set(values)
            if seen.count != values.count {
                let twice = Dictionary(values.map { ($0, 1) }, uniquingKeysWith: +).filter { $0.value > 1 }.keys
                violations.append(Violation(.duplicate, "\(readName): values \(twice.sorted()) exist more than once"))
            }
            for value in seen {
                guard let add = adds[value] else {
                    violations.append(Violation(.phantom, "\(readName): value \(value) exists, but no client added it"))
                    continue
                }
                if add.outcome == .failed {
                    violations.append(
                        Violation(.aborted, "\(readName): a value exists, but adding it failed: (\(add))"))
                }
                if operation.ended < add.began {
                    violations.append(
                        Violation(.phantom, "\(readName): a value exists before a client adds it: (\(add))"))
                }
            }
            for (value, add) in adds where !seen.contains(value) {
                if add.outcome == .acknowledged, add.ended < operation.began {
                    let kind = firstSeen[value] == nil ? Violation.Kind.lost : .stale
                    violations.append(Violation(kind, "\(readName): an acknowledged value is missing: (\(add))"))
                } else if let first = firstSeen[value], first < operation.began {
                    violations.append(
                        Violation(
                            .stale,
                            "\(readName): a value is missing, but a read that ended at \(first.text) saw it: (\(add))"))
                }
            }
        }
        return violations
    }
}
