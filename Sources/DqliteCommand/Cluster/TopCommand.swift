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
            problem. With --watch, a line has only the key error while no member responds.
            """)

    @OptionGroup var cluster: ClusterOptions
    @Flag(help: "Show databases instead of statements.") var databases = false
    @Option(help: "Watch the cluster for 1 to 60 seconds, instead of showing the totals since its members started.")
    var seconds: Int?
    @Option(help: "The column by which to sort.") var sort = CostMeasure.time
    @Option(help: "The maximum number of rows.") var limit = 10
    @Option(help: "The output format. The table shortens long statements.") var format = StatusFormat.table
    @Flag(help: "Show the costs of every two seconds, or of every --seconds, until you press Ctrl-C.") var watch = false

    func validate() throws {
        if let seconds, !(1...60).contains(seconds) { throw ValidationError("--seconds must be from 1 to 60") }
        if self.limit < 1 { throw ValidationError("--limit must be at least 1") }
    }

    func run() async throws {
        guard !self.watch else {
            return try await self.cluster.watch(in: self.format) { options in
                let (costs, text) = try await self.report(on: options, seconds: self.seconds ?? 2)
                return (text, costs.members.map(\.address))
            } failure: {
                try jsonLine(["error": $0])
            }
        }
        let (costs, text) = try await self.report(on: self.cluster, seconds: self.seconds)
        try show(text)
        if costs.members.allSatisfy({ $0.problem != nil }) { throw ExitCode.failure }
    }

    private func report(on options: ClusterOptions, seconds: Int?) async throws -> (ClusterCosts, text: String) {
        let costs = try await options.withCluster { try await $0.costs(ofDatabases: self.databases, seconds: seconds) }
        let ranked = costs.ranked(by: self.sort)
        let rows = Array(ranked.prefix(self.limit))
        let omitted: Int = ranked.count - rows.count
        if self.format == .json {
            return (costs, try jsonLine(TopJSON(costs, rows, ofDatabases: self.databases, omitted: omitted)))
        }
        let table = ClusterCosts.listing(of: rows, ofDatabases: self.databases).text(isTerminal: Terminal.isOutput)
        let notes = costs.notes(omitted: omitted).map(Terminal.safe)
        let lines = Terminal.isOutput ? notes.flatMap(Terminal.wrapped) : notes
        return (costs, (rows.isEmpty ? "" : table + "\n") + lines.map { $0 + "\n" }.joined())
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
