import ArgumentParser
import DqliteClient
import DqliteProtocol

/// `dqlite top`, which shows the most expensive statements or databases of a running cluster.
struct TopCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "top", abstract: "Show the most expensive statements or databases of all members.",
        discussion: """
            Statements that differ only in their values or their database count as one. Works without a leader. The \
            exit status is 0 if at least one member has reported its costs.

            Literals and parameters become "?", and comments are removed. A change of the schema, a PRAGMA, and VACUUM \
            end after their name. A statement that SQLite has not compiled shows only its first keyword. Each member \
            keeps 2,000 statements and 2,000 databases, and then drops the cheap ones. It counts from zero again when \
            it receives a Raft snapshot.

            JSON has the keys rows, omitted (the number of rows beyond --limit), total (a row without a name), and \
            members. A row has statement and longest_database, or database. It also has calls, time_seconds, \
            longest_seconds, scanned_rows, written_pages, and errors. A member has address, and period_seconds or \
            problem.
            """)

    @OptionGroup var cluster: ClusterOptions
    @Flag(help: "Show databases instead of statements.") var databases = false
    @Option(help: "Watch the cluster for 1 to 60 seconds, instead of showing the totals since its members started.")
    var seconds: Int?
    @Option(help: "The column by which to sort.") var sort = CostMeasure.time
    @Option(help: "The maximum number of rows.") var limit = 10
    @Option(help: "The output format. The table shortens long statements.") var format = StatusFormat.table

    func validate() throws {
        if let seconds, !(1...60).contains(seconds) { throw ValidationError("--seconds must be from 1 to 60") }
        if self.limit < 1 { throw ValidationError("--limit must be at least 1") }
    }

    func run() async throws {
        let costs = try await self.cluster.withCluster {
            try await $0.costs(ofDatabases: self.databases, seconds: self.seconds)
        }
        let ranked = costs.ranked(by: self.sort)
        let rows = Array(ranked.prefix(self.limit))
        if self.format == .json {
            try show(jsonLine(TopJSON(costs, rows, ofDatabases: self.databases, omitted: ranked.count - rows.count)))
        } else {
            let notes = self.notes(costs, omitted: ranked.count - rows.count).map(Terminal.safe)
            let lines = Terminal.isOutput ? notes.flatMap(Terminal.wrapped) : notes
            try show(self.table(rows) + lines.map { $0 + "\n" }.joined())
        }
        if costs.members.allSatisfy({ $0.problem != nil }) { throw ExitCode.failure }
    }

    private func table(_ accounts: [CostAccount]) -> String {
        guard !accounts.isEmpty else { return "" }
        let header =
            ["#", "CALLS", "TIME", "LONGEST", "SCANNED", "PAGES", "ERRORS"]
            + (self.databases ? ["DATABASE"] : ["LONGEST IN", "STATEMENT"])
        let rows = accounts.enumerated().map { index, account -> [String] in
            let costs = account.costs
            let figures: [String] = [
                "\(index + 1)", "\(costs.calls)", Self.time(costs.timeNanoseconds), Self.time(costs.longestNanoseconds),
                "\(costs.scannedRows)", "\(costs.writtenPages)", "\(costs.errors)",
            ]
            return figures
                + (self.databases ? [account.text] : [account.longestDatabase, Self.shortened(account.text)])
        }
        return (Terminal.isOutput ? Terminal.narrowTables(header, rows, key: 0) : Terminal.table(header, rows)) + "\n"
    }

    private func notes(_ costs: ClusterCosts, omitted: Int) -> [String] {
        var notes: [String] = []
        let periods = costs.members.compactMap(\.period)
        if let shortest = periods.min(), let longest = periods.max() {
            var period = DqliteSessionList.Session.time(shortest)
            if longest > shortest * 1.1 {
                period += " to \(DqliteSessionList.Session.time(longest)), depending on the member"
            }
            notes.append(
                "Total: \(costs.total.calls) calls took \(Self.time(costs.total.timeNanoseconds)) and wrote "
                    + "\(costs.total.writtenPages) pages in the last \(period).")
        }
        if omitted > 0 { notes.append("Raise --limit to see \(omitted) more.") }
        let forgotten = costs.forgotten
        if forgotten.calls > 0 {
            notes.append(
                "Members have dropped cheap rows to make room, with \(forgotten.calls) calls that took "
                    + "\(Self.time(forgotten.nanoseconds)).")
        }
        return notes
            + costs.members.compactMap { member in
                member.problem.map { "The costs of \(member.address) are missing: \($0)." }
            }
    }

    /// Keeps the end of a statement, where its conditions are.
    private static func shortened(_ sql: String) -> String {
        sql.count <= 160 ? sql : sql.prefix(78) + " … " + sql.suffix(78)
    }

    /// Returns a time with a unit, and with at least two digits.
    private static func time(_ nanoseconds: UInt64) -> String {
        let units: [(size: UInt64, name: String)] = [(1_000_000_000, "s"), (1_000_000, "ms")]
        let (size, name) = units.first { nanoseconds >= $0.size } ?? (1000, "µs")
        let tenths = nanoseconds / (size / 10)
        return tenths < 100 ? "\(tenths / 10).\(tenths % 10)\(name)" : "\(tenths / 10)\(name)"
    }
}

extension CostMeasure: ExpressibleByArgument {}

/// The output of `dqlite top --format json`. Scripts depend on its keys, so only add new ones.
private struct TopJSON: Encodable {
    struct Row: Encodable {
        var statement: String?
        var database: String?
        var longestDatabase: String?
        let calls: UInt64
        let timeSeconds: Double
        let longestSeconds: Double
        let scannedRows: UInt64
        let writtenPages: UInt64
        let errors: UInt64

        init(_ costs: StatementCosts) {
            self.calls = costs.calls
            self.errors = costs.errors
            self.timeSeconds = Double(costs.timeNanoseconds) / 1e9
            self.longestSeconds = Double(costs.longestNanoseconds) / 1e9
            self.scannedRows = costs.scannedRows
            self.writtenPages = costs.writtenPages
        }
    }

    struct Member: Encodable {
        let address: String
        let problem: String?
        let periodSeconds: Double?
    }

    let rows: [Row]
    let omitted: Int
    let total: Row
    let members: [Member]

    init(_ costs: ClusterCosts, _ accounts: [CostAccount], ofDatabases: Bool, omitted: Int) {
        self.total = Row(costs.total)
        self.omitted = omitted
        self.members = costs.members.map { member in
            Member(
                address: member.address, problem: member.problem, periodSeconds: member.period.map { $0 / .seconds(1) })
        }
        self.rows = accounts.map { account in
            var row = Row(account.costs)
            if ofDatabases {
                row.database = account.text
            } else {
                row.statement = account.text
                row.longestDatabase = account.longestDatabase
            }
            return row
        }
    }
}
