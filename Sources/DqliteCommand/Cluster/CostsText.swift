import DqliteClient
import DqliteProtocol

/// The output of `dqlite top` for people.
extension ClusterCosts {
    static func listing(of accounts: [CostAccount], ofDatabases: Bool) -> Listing {
        let header =
            ["#", "CALLS", "TIME", "LONGEST", "SCANNED", "PAGES", "ERRORS"]
            + (ofDatabases ? ["DATABASE"] : ["LONGEST IN", "STATEMENT"])
        let rows = accounts.enumerated().map { index, account -> [String] in
            let costs = account.costs
            let figures: [String] = [
                "\(index + 1)", "\(costs.calls)", Self.time(costs.timeNanoseconds), Self.time(costs.longestNanoseconds),
                "\(costs.scannedRows)", "\(costs.writtenPages)", "\(costs.errors)",
            ]
            return figures
                + (ofDatabases ? [account.text] : [account.longestDatabase, Self.shortened(account.text)])
        }
        return Listing(header: header, rows: rows)
    }

    func notes(omitted: Int) -> [String] {
        var notes: [String] = []
        let periods = self.members.compactMap(\.period)
        if let shortest = periods.min(), let longest = periods.max() {
            var period = DqliteSessionList.Session.time(shortest)
            if longest > shortest * 1.1 {
                period += " to \(DqliteSessionList.Session.time(longest)), depending on the member"
            }
            notes.append(
                "Total: \(self.total.calls) calls took \(Self.time(self.total.timeNanoseconds)) and wrote "
                    + "\(self.total.writtenPages) pages in the last \(period).")
        }
        if omitted > 0 { notes.append("Raise --limit to see \(omitted) more.") }
        let forgotten = self.forgotten
        if forgotten.calls > 0 {
            notes.append(
                "Members have dropped cheap rows to make room, with \(forgotten.calls) calls that took "
                    + "\(Self.time(forgotten.nanoseconds)).")
        }
        return notes
            + self.members.compactMap { member in
                member.problem.map { "The costs of \(member.address) are missing: \($0)." }
            }
    }

    /// Keeps the end of a statement, where its conditions are.
    private static func shortened(_ sql: String) -> String {
        sql.count <= 160 ? sql : sql.prefix(78) + " … " + sql.suffix(78)
    }

    /// Returns a time with a unit, and with at least two digits.
    static func time(_ nanoseconds: UInt64) -> String {
        let units: [(size: UInt64, name: String)] = [(1_000_000_000, "s"), (1_000_000, "ms")]
        let (size, name) = units.first { nanoseconds >= $0.size } ?? (1000, "µs")
        let tenths = nanoseconds / (size / 10)
        return tenths < 100 ? "\(tenths / 10).\(tenths % 10)\(name)" : "\(tenths / 10)\(name)"
    }
}
