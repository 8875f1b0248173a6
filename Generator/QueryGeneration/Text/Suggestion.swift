/// Suggests corrections for misspelled names.
package enum Suggestion {
    /// Returns the candidate that is closest to the name, or `nil` if none is close.
    package static func closest(to name: String, in candidates: some Sequence<String>) -> String? {
        let name = name.lowercased()
        // Allow one mistake, and one more for every four bytes of the name.
        var best = (distance: 2 + name.utf8.count / 4, candidate: String?.none)
        for candidate in candidates {
            let distance = self.distance(Array(name.utf8), Array(candidate.lowercased().utf8))
            if distance < best.distance { best = (distance, candidate) }
        }
        return best.candidate
    }

    /// Returns the end of a message that suggests the closest candidate, or an empty string if no candidate is close.
    static func hint(for name: String, in candidates: some Sequence<String>) -> String {
        self.closest(to: name, in: candidates).map { "; did you mean \($0)?" } ?? ""
    }

    /// Does the same for a name that SQLite has not found, although a table out of its reach may have it.
    static func hint(forUnknown name: String, in candidates: [String]) -> String {
        let last: String = name.split(separator: ".").last.map { String($0) } ?? name
        return self.hint(for: last, in: candidates.filter { $0.lowercased() != name.lowercased() })
    }

    /// Returns the smallest number of edits that turn one name into the other. An edit inserts, removes, or replaces a
    /// byte, or swaps two neighbors.
    static func distance(_ first: [UInt8], _ second: [UInt8]) -> Int {
        var beforeLast: [Int] = []
        var last = Array(0...second.count)
        for (i, a) in first.enumerated() {
            var row = [i + 1]
            for (j, b) in second.enumerated() {
                var value = min(last[j] + (a == b ? 0 : 1), last[j + 1] + 1, row[j] + 1)
                if i > 0, j > 0, a == second[j - 1], b == first[i - 1] { value = min(value, beforeLast[j - 1] + 1) }
                row.append(value)
            }
            (beforeLast, last) = (last, row)
        }
        return last[second.count]
    }
}
