/// A statement, or several with semicolons between them. `?1` stands for the number of its ``SQLUnit``.
package struct SQLStatement: Hashable, Sendable {
    package enum Kind: Hashable, Sendable {
        case read
        /// It may change the database, and then also adds to the journal.
        case write
        /// It adds to the journal for later statements of its transaction, which must not run without it.
        case mark
        /// It begins, ends, or configures a transaction or a savepoint.
        case control
        /// It changes settings or TEMP objects, in a way that does not depend on the database.
        case session
    }

    package var sql: String
    package var kind: Kind
    /// The number of rows that it must change in a batch.
    package var requiredChanges: Int?

    package init(_ kind: Kind, _ sql: String, requiredChanges: Int? = nil) {
        (self.kind, self.sql, self.requiredChanges) = (kind, sql, requiredChanges)
    }
}

package enum SQLRequest: Hashable, Sendable, CustomStringConvertible {
    case execute(SQLStatement)
    case query(SQLStatement)
    case prepare(SQLStatement)
    case batch([SQLStatement])

    package static let commit = Self.control("COMMIT")
    package static let rollback = Self.control("ROLLBACK")

    package static func control(_ sql: String) -> Self { .execute(SQLStatement(.control, sql)) }

    package var kind: SQLStatement.Kind {
        switch self {
        case .execute(let statement), .query(let statement): statement.kind
        case .prepare: .read
        case .batch: .write
        }
    }

    package var description: String {
        switch self {
        case .execute(let statement): "execute \(statement.sql)"
        case .query(let statement): "query \(statement.sql)"
        case .prepare(let statement): "prepare \(statement.sql)"
        case .batch(let statements):
            "batch " + statements.map { $0.sql + ($0.requiredChanges.map { " [\($0)]" } ?? "") }.joined(separator: "; ")
        }
    }
}

/// The result of one statement. In an expected result, `nil` allows any value.
package struct SQLResult: Hashable, Sendable, CustomStringConvertible {
    package var columns: [String]?
    package var rows: [[SQLValue]]
    package var changes: Int?
    package var rowID: Int?

    package init(columns: [String]? = nil, rows: [[SQLValue]] = [], changes: Int? = nil, rowID: Int? = nil) {
        (self.columns, self.rows, self.changes, self.rowID) = (columns, rows, changes, rowID)
    }

    fileprivate func allows(_ other: Self) -> Bool {
        self.rows == other.rows && self.columns ?? other.columns == other.columns
            && self.changes ?? other.changes == other.changes && self.rowID ?? other.rowID == other.rowID
    }

    package var description: String {
        let parts = [
            self.columns.map { "columns \($0)" }, self.columns == nil && self.rows.isEmpty ? nil : "rows \(self.rows)",
            self.changes.map { "\($0) changes" }, self.rowID.map { "rowid \($0)" },
        ].compactMap { $0 }
        return parts.isEmpty ? "success" : parts.joined(separator: ", ")
    }
}

package enum SQLValue: Hashable, Sendable, CustomStringConvertible {
    case null
    case integer(Int)
    case real(Double)
    case text(String)
    case blob([UInt8])

    package var description: String {
        switch self {
        case .null: "NULL"
        case .integer(let value): "\(value)"
        case .real(let value): "\(value)"
        case .text(let value): "'\(value)'"
        case .blob(let bytes): bytes.count > 8 ? "\(bytes.count) bytes" : "\(bytes)"
        }
    }
}

package enum SQLResponse: Hashable, Sendable, CustomStringConvertible {
    /// One result, or one for each statement of a batch.
    case results([SQLResult])
    /// An error of SQLite, which says something about the data. In a batch, `statement` counts from 0.
    case error(code: Int, message: String, statement: Int? = nil, Outcome = .failed)
    /// A failure that says nothing about the data, such as a timeout or the loss of the leader.
    case refusal(String, Outcome)
    /// The request ran, but its response is unknown or has no meaning.
    case unseen
    /// ROLLBACK has succeeded, or has found no transaction. The client does not say which.
    case confirmation

    package static let success = Self.results([SQLResult()])

    /// Whether the response shows a state.
    package var isAnswer: Bool {
        switch self {
        case .results, .error: true
        case .refusal, .unseen, .confirmation: false
        }
    }

    /// The outcome of a request that has failed, or `nil` for other requests.
    package var failure: Outcome? {
        switch self {
        case .error(_, _, _, let outcome), .refusal(_, let outcome): outcome
        case .results, .unseen, .confirmation: nil
        }
    }

    /// Removes the figure that a node adds to SQLite's errors about limits.
    private static func withoutLimit(_ message: String) -> String {
        message.replacing(/: the limit is \d+( bytes)?/, with: "")
    }

    /// Whether a node may give an answer if plain SQLite gives this one.
    func allows(_ answer: Self) -> Bool {
        switch (self, answer) {
        case (.results(let expected), .results(let actual)): expected.elementsEqual(actual) { $0.allows($1) }
        case (
            .error(let code, let message, let statement, let outcome), .error(let other, let text, let place, let told)
        ):
            // A statement that has changed nothing may count as committed.
            (code, message, statement) == (other, Self.withoutLimit(text), place)
                && (outcome != .acknowledged || told != .failed)
        default: false
        }
    }

    package var description: String {
        switch self {
        case .results(let results): results.map(\.description).joined(separator: "; ")
        case .error(let code, let message, let statement, let outcome):
            "error \(code) \"\(message)\"\(statement.map { " in statement \($0)" } ?? ""), \(outcome)"
        case .refusal(let text, let outcome): "refused: \(text), \(outcome)"
        case .unseen: "(not seen)"
        case .confirmation: "confirmed"
        }
    }
}

package struct SQLCall: Hashable, Sendable, CustomStringConvertible {
    package var request: SQLRequest
    package var response: SQLResponse
    package var began: Duration
    package var ended: Duration

    package init(_ request: SQLRequest, _ response: SQLResponse, from began: Duration, to ended: Duration) {
        (self.request, self.response, self.began, self.ended) = (request, response, began, ended)
    }

    package var description: String { "\(self.began.text)–\(self.ended.text) \(self.request) → \(self.response)" }
}

/// The calls of one transaction, or one call outside of a transaction.
package struct SQLUnit: Hashable, Sendable, CustomStringConvertible {
    /// The bounds of a read that accepts older data.
    package struct Staleness: Hashable, Sendable {
        package var maximumLag: Duration
        /// The read also sees all that each of these clients had seen at a time.
        package var tokens: [Int: Duration]

        package init(maximumLag: Duration, tokens: [Int: Duration] = [:]) {
            (self.maximumLag, self.tokens) = (maximumLag, tokens)
        }
    }

    /// The positive number that its writes put into the journal.
    package var number: Int
    /// The session whose settings and TEMP objects it uses, if any.
    package var session: Int?
    /// The client whose tokens cover it, if any.
    package var client: Int?
    package var staleness: Staleness?
    package var acceptsEarlyResponses = false
    /// Whether the node runs BEGIN before the first call, as for a live query.
    package var beginsImplicitly = false
    /// How it was sent, for reports.
    package var route = ""
    /// At least one call.
    package var calls: [SQLCall]

    package init(number: Int, session: Int? = nil, client: Int? = nil, calls: [SQLCall] = []) {
        (self.number, self.session, self.client, self.calls) = (number, session, client, calls)
    }

    var began: Duration { self.calls[0].began }

    /// The call that has committed the unit, if any has.
    var committingCall: SQLCall { self.calls.last { $0.request != .rollback } ?? self.calls[0] }

    /// Whether its last response vouches for the early ones (rule 6).
    var isConfirmed: Bool {
        switch self.calls[self.calls.count - 1].response {
        case .results, .confirmation, .error(code: 1, _, _, _): true
        default: false
        }
    }

    /// Whether nobody can know the settings and TEMP objects of its session afterward.
    package var leavesSessionInDoubt: Bool {
        self.calls.contains { $0.request.kind == .session }
            && self.calls.contains { $0.request.kind != .read && $0.response.failure ?? .failed != .failed }
    }

    package var description: String {
        let session = self.session.map { " in session \($0)" } ?? ""
        let staleness = self.staleness.map { ", with a lag of \($0.maximumLag.text)" } ?? ""
        let title = "unit \(self.number)\(session) \(self.route)\(staleness)"
        return ([title + (self.acceptsEarlyResponses ? ", with early responses:" : ":")] + self.calls.map { "  \($0)" })
            .joined(separator: "\n")
    }
}
