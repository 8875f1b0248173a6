/// The outcomes that the callers of a program were told, and the marks that these allow in one database.
///
/// Each call, and each run of a closure, is a scope. A write leaves rows whose mark is the number of its scope.
package struct Ledger: Sendable {
    package enum Outcome: Sendable {
        case succeeded, notCommitted, unknown
        /// Any part may be committed, as in a transaction with an unknown outcome in the dqlite encoding.
        case partial
    }

    private struct Scope {
        var parent: Int?
        var name: String
        var rows: Int
        var outcome = Outcome.unknown
    }

    private var scopes: [Scope] = []

    package init() {}

    var hasWrites: Bool { self.scopes.contains { $0.rows > 0 } }

    /// Adds a scope whose outcome is still unknown, and returns its mark.
    package mutating func begin(_ name: String, in parent: Int?, rows: Int = 0) -> Int {
        self.scopes.append(Scope(parent: parent, name: name, rows: rows))
        return self.scopes.count - 1
    }

    package mutating func end(_ scope: Int, as outcome: Outcome) { self.scopes[scope].outcome = outcome }

    /// Returns the contradictions between the outcomes and the number of rows that each mark has.
    package func contradictions(with counts: [Int: Int]) -> [String] {
        let marks = self.scopes.indices.filter { self.scopes[$0].rows > 0 }
        // One row proves that all scopes around it have taken effect.
        let proven = Set(marks.filter { counts[$0] != nil }.flatMap(self.path))
        let wrong = marks.filter { !self.allows(counts[$0] ?? 0, of: $0, proven: proven) }.map { mark in
            let path = self.path(from: mark).map { "\(self.scopes[$0].name) (\(self.scopes[$0].outcome))" }
            return "\(counts[mark] ?? 0) of \(self.scopes[mark].rows) rows exist of \(path.joined(separator: " in "))"
        }
        return wrong + Set(counts.keys).subtracting(marks).sorted().map { "no call has written the mark \($0)" }
    }

    private func allows(_ count: Int, of mark: Int, proven: Set<Int>) -> Bool {
        let (path, rows) = (self.path(from: mark), self.scopes[mark].rows)
        func nearest(_ outcome: Outcome) -> Int? { path.first { self.scopes[$0].outcome == outcome } }
        if nearest(.partial) != nil { return count <= rows }
        if nearest(.notCommitted) != nil { return count == 0 }
        return count == (nearest(.unknown).map(proven.contains) ?? true ? rows : 0)
    }

    /// Returns a scope and those around it, from the inside out.
    private func path(from scope: Int) -> [Int] { Array(sequence(first: scope) { self.scopes[$0].parent }) }
}
