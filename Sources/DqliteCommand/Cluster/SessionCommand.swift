import ArgumentParser
import DqliteClient

/// `dqlite session`, which lists and ends the sessions of a running cluster.
struct SessionCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "session", abstract: "List and end the sessions of clients.", subcommands: [List.self, End.self])

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "List the sessions on all members, with their clients, statements, and write locks.",
            discussion: """
                Works without a leader. The exit status is 0 if at least one member has listed its sessions. Each \
                member lists at most 1,000, and shows a client's idle pooled sessions as one.

                JSON has the keys sessions and members. A session has id, member, client_name, client_address, \
                database, age_seconds, statement, running, state_seconds, in_transaction, transaction_seconds, \
                holds_write_lock, awaits_write_lock, and lock_seconds. A member has address, problem, and omitted. A \
                key is absent if it has no value.
                """)

        @OptionGroup var cluster: ClusterOptions
        @Option(help: "The output format. The table shortens long statements.") var format = StatusFormat.table

        func run() async throws {
            let list = try await self.cluster.withCluster { try await $0.sessions() }
            try show(self.format == .json ? jsonLine(SessionsJSON(list)) : list.text)
            if list.members.allSatisfy({ $0.problem != nil }) { throw ExitCode.failure }
        }
    }

    struct End: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "End a session: interrupt its statement, and roll back its transaction.",
            discussion: "A commit that has begun ends as usual. The client may connect again.")

        @OptionGroup var cluster: ClusterOptions
        @Argument(help: "The ID of the session, as \"dqlite session list\" and the log show it.") var id: String

        func run() async throws {
            guard try await self.cluster.withCluster({ try await $0.endSession(self.id) }) else {
                throw Refusal("no member has the session \(self.id); see \"dqlite session list\"")
            }
            try show("The session \(self.id) has ended.\n")
        }
    }
}

extension DqliteSessionList {
    /// Names the sessions that have kept other writers out for some seconds.
    var stallNotes: [String] {
        self.sessions.compactMap { holder in
            guard holder.holdsWriteLock, let age = holder.lockAge, age >= .seconds(3) else { return nil }
            return "The session \(holder.id) has held the write lock of \(holder.database) for \(Session.time(age)); "
                + "see \"dqlite session list\"."
        }
    }

    static func listing(of sessions: [Session]) -> Listing {
        let header = ["ID", "MEMBER", "CLIENT", "DATABASE", "AGE", "STATE", "TRANSACTION", "WRITE LOCK", "STATEMENT"]
        return Listing(header: header, rows: sessions.map(\.cells))
    }

    fileprivate var text: String {
        let table = self.sessions.isEmpty ? "" : Self.listing(of: self.sessions).text(isTerminal: Terminal.isOutput)
        var notes = self.members.compactMap { member in
            member.problem.map { "The sessions of \(member.address) are missing: \($0)." }
                ?? (member.omitted > 0 ? "\(member.address) has \(member.omitted) more sessions." : nil)
        }
        if table.isEmpty, self.members.contains(where: { $0.problem == nil }) { notes.insert("No sessions.", at: 0) }
        return table + (table.isEmpty || notes.isEmpty ? "" : "\n") + notes.map { Terminal.safe($0) + "\n" }.joined()
    }
}

extension DqliteSessionList.Session {
    /// The most characters of a statement in the table.
    private static let statementWidth = 60

    fileprivate var cells: [String] {
        let client = [self.clientName, self.clientAddress ?? "local"].compactMap(\.self).joined(separator: " at ")
        let state = self.isRunning ? "running" : self.isInTransaction ? "idle in transaction" : "idle"
        let transaction = self.transactionAge.map(Self.time) ?? (self.isInTransaction ? "open" : "-")
        let lock = self.lockAge.map { (self.holdsWriteLock ? "holds " : "awaits ") + Self.time($0) }
        var sql = self.statement?.split(whereSeparator: \.isWhitespace).joined(separator: " ") ?? "-"
        if sql.count > Self.statementWidth { sql = sql.prefix(Self.statementWidth - 1) + "…" }
        return [
            self.id, self.member, client, self.database, Self.time(self.age), "\(state) \(Self.time(self.stateAge))",
            transaction, lock ?? "-", sql,
        ]
    }

    /// Returns a time in the form of the settings, such as `12s`.
    static func time(_ duration: Duration) -> String {
        let units: [(Duration, String)] = [(.seconds(3600), "h"), (.seconds(60), "min"), (.seconds(1), "s")]
        let (unit, name) = units.first { duration >= $0.0 * 2 } ?? (.milliseconds(1), "ms")
        return "\(Int(duration / unit))\(name)"
    }
}

/// The output of `dqlite session list --format json`. Scripts depend on its keys, so only add new ones.
private struct SessionsJSON: Encodable {
    struct Session: Encodable {
        let id: String
        let member: String
        let clientName: String?
        let clientAddress: String?
        let database: String
        let ageSeconds: Double
        let statement: String?
        let running: Bool
        let stateSeconds: Double
        let inTransaction: Bool
        let transactionSeconds: Double?
        let holdsWriteLock: Bool
        let awaitsWriteLock: Bool
        let lockSeconds: Double?
    }

    struct Member: Encodable {
        let address: String
        let problem: String?
        let omitted: Int
    }

    let sessions: [Session]
    let members: [Member]

    init(_ list: DqliteSessionList) {
        self.members = list.members.map { Member(address: $0.address, problem: $0.problem, omitted: $0.omitted) }
        self.sessions = list.sessions.map { session in
            Session(
                id: session.id, member: session.member, clientName: session.clientName,
                clientAddress: session.clientAddress, database: session.database,
                ageSeconds: session.age / .seconds(1), statement: session.statement, running: session.isRunning,
                stateSeconds: session.stateAge / .seconds(1), inTransaction: session.isInTransaction,
                transactionSeconds: session.transactionAge.map { $0 / .seconds(1) },
                holdsWriteLock: session.holdsWriteLock, awaitsWriteLock: session.awaitsWriteLock,
                lockSeconds: session.lockAge.map { $0 / .seconds(1) })
        }
    }
}
