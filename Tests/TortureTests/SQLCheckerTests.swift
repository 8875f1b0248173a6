import TestTraits
import Testing
import TortureChecks

/// Histories of a database with one number, which is 0 at first. Times are in seconds.
@Suite(.exclusive) struct SQLCheckerTests {
    private static let schema = """
        CREATE TABLE journal (version INTEGER PRIMARY KEY, unit);
        CREATE TABLE t (v CHECK (v >= 0), unit);
        INSERT INTO t VALUES (0, 0);
        CREATE TRIGGER changed AFTER UPDATE ON t BEGIN INSERT INTO journal (unit) VALUES (NEW.unit); END
        """
    private static let read = SQLRequest.query(SQLStatement(.read, "SELECT v FROM t"))
    private static let increment = Self.write("UPDATE t SET v = v + 1, unit = ?1")
    private static let timeout = SQLResponse.refusal("timeout", .failed)

    private static func write(_ sql: String) -> SQLRequest { .execute(SQLStatement(.write, sql)) }
    private static func changes(_ count: Int) -> SQLResponse { .results([SQLResult(changes: count)]) }
    private static func value(_ value: Int, named name: String = "v") -> SQLResponse {
        .results([SQLResult(columns: [name], rows: [[.integer(value)]])])
    }

    /// Returns a unit whose calls take one second each, unless they have an end.
    private func unit(
        _ number: Int, at start: Int, until end: Int? = nil, session: Int? = nil, _ calls: (SQLRequest, SQLResponse)...
    ) -> SQLUnit {
        let calls = calls.enumerated().map { index, call in
            SQLCall(call.0, call.1, from: .seconds(start + 10 * index), to: .seconds(end ?? start + 10 * index + 1))
        }
        return SQLUnit(number: number, session: session, calls: calls)
    }

    /// Unit 1, which sets the number to 1 between the seconds 10 and 20.
    private var first: SQLUnit { self.unit(1, at: 10, until: 20, (Self.increment, Self.changes(1))) }

    private func kinds(_ units: SQLUnit..., journal: [Int] = [1]) -> [Violation.Kind] {
        SQLChecker(schema: Self.schema, units: units, journal: journal).violations.map(\.kind)
    }

    @Test(
        arguments: [
            (5, 0, nil), (5, 1, .phantom), (15, 0, nil), (15, 1, nil), (25, 0, .stale), (25, 1, nil), (15, 2, .answer),
        ] as [(Int, Int, Violation.Kind?)])
    func readNeedsAStateOfItsTime(time: Int, value: Int, kind: Violation.Kind?) {
        #expect(self.kinds(self.first, self.unit(2, at: time, (Self.read, Self.value(value)))).first == kind)
    }

    @Test func liveQueryHasOneStateFromItsFirstSuccessfulRead() {
        let missing = SQLRequest.query(SQLStatement(.read, "SELECT * FROM other"))
        let error = SQLResponse.error(code: 1, message: "no such table: other")
        var late = self.unit(2, at: 5, (missing, error), (Self.read, Self.value(1)))
        var mixed = self.unit(2, at: 5, (Self.read, Self.value(0)), (Self.read, Self.value(1)))
        (late.beginsImplicitly, mixed.beginsImplicitly) = (true, true)
        #expect(self.kinds(self.first, late) == [])
        #expect(self.kinds(self.first, mixed) == [.answer])
    }

    @Test func deferredTransactionMovesOnlyToAStateWithTheSameResults() {
        func kinds(_ sql: String, _ value: Int, begin: String = "BEGIN") -> [Violation.Kind] {
            let transaction = self.unit(
                2, at: 0, (.control(begin), .success), (.query(SQLStatement(.read, sql)), Self.value(value)),
                (Self.increment, Self.changes(1)), (.commit, .success))
            let between = self.unit(1, at: 14, (Self.increment, Self.changes(1)))
            return self.kinds(between, transaction, journal: [1, 2])
        }
        #expect(kinds("SELECT count(*) AS v FROM t", 1) == [])
        #expect(kinds("SELECT count(*) AS v FROM t", 1, begin: "BEGIN IMMEDIATE") == [.answer])
        #expect(kinds("SELECT v FROM t", 0) == [.answer])
        #expect(kinds("SELECT v FROM t", 1) == [.answer])
    }

    @Test func readMustNotGoBackward() {
        let early = self.unit(2, at: 12, (Self.read, Self.value(1)))
        #expect(self.kinds(self.first, early, self.unit(3, at: 14, (Self.read, Self.value(0)))) == [.stale])
        #expect(self.kinds(self.first, early, self.unit(3, at: 11, until: 15, (Self.read, Self.value(0)))) == [])
    }

    @Test func rowsThatAreNeverCommittedAreFound() {
        let write = self.unit(1, at: 10, until: 20, (Self.increment, .refusal("lost", .unknown)))
        let read = self.unit(2, at: 15, (Self.read, Self.value(1)))
        #expect(self.kinds(write, read, journal: []) == [.answer])
        #expect(self.kinds(write, read) == [])
        // A write with an unknown outcome can be committed at any later time.
        #expect(self.kinds(write, self.unit(2, at: 25, (Self.read, Self.value(0)))) == [])
    }

    @Test func countsErrorsAndPreparedStatementsAreCompared() {
        let idle = Self.write("UPDATE t SET unit = ?1 WHERE v = 1")
        #expect(self.kinds(self.first, self.unit(2, at: 15, (idle, Self.changes(0)))) == [])
        #expect(self.kinds(self.first, self.unit(2, at: 25, (idle, Self.changes(0)))) == [.stale])
        let decrement = Self.write("UPDATE t SET v = v - 1, unit = ?1")
        let error = SQLResponse.error(code: 275, message: "CHECK constraint failed: v >= 0")
        #expect(self.kinds(self.first, self.unit(2, at: 15, (decrement, error))) == [])
        #expect(self.kinds(self.first, self.unit(2, at: 25, (decrement, error))) == [.stale])
        let prepare = SQLRequest.prepare(SQLStatement(.read, "SELECT w FROM t"))
        let (missing, success) = (
            SQLResponse.error(code: 1, message: "no such column: w"),
            SQLResponse.results([SQLResult(rows: [[.integer(0)]])])
        )
        #expect(self.kinds(self.unit(2, at: 5, (prepare, missing)), journal: []) == [])
        #expect(self.kinds(self.unit(2, at: 5, (prepare, success)), journal: []) == [.answer])
        #expect(self.kinds(self.unit(2, at: 5, (Self.read, Self.value(0, named: "w"))), journal: []) == [.answer])
    }

    @Test func journalMustMatchTheOutcomes() {
        #expect(self.kinds(self.first, journal: []) == [.lost])
        #expect(self.kinds(self.first, journal: [1, 7]) == [.phantom])
        #expect(self.kinds(self.first, journal: [1, 1]) == [.answer])
        #expect(self.kinds(self.unit(1, at: 10, (Self.increment, Self.timeout))) == [.aborted])
        #expect(
            self.kinds(self.unit(1, at: 10, (Self.increment, .refusal("late", .acknowledged))), journal: []) == [.lost])
        #expect(self.kinds(self.unit(1, at: 10, (Self.increment, Self.changes(2)))) == [.answer])
        let second = self.unit(2, at: 25, (Self.increment, Self.changes(1)))
        #expect(self.kinds(self.first, second, journal: [1, 2]) == [])
        #expect(self.kinds(self.first, second, journal: [1, 2, 1]) == [.duplicate])
        #expect(self.kinds(self.first, second, journal: [2, 1]) != [])
    }

    @Test func statementThatIsNotCommittedHasNoEffect() {
        let transaction = self.unit(
            1, at: 10, (.control("BEGIN IMMEDIATE"), .success), (Self.increment, Self.changes(1)),
            (Self.increment, Self.timeout), (.commit, .success))
        #expect(self.kinds(transaction, journal: [1]) == [])
        #expect(self.kinds(transaction, journal: [1, 1]) == [.aborted])
    }

    @Test func errorAfterACommitMustNotDenyIt() {
        let script = Self.write("BEGIN; UPDATE t SET unit = ?1; COMMIT; SELECT * FROM x")
        func kinds(_ ending: String, _ outcome: Outcome) -> [Violation.Kind] {
            self.kinds(self.unit(1, at: 10, (script, .error(code: 1, message: "no such table: x" + ending, outcome))))
        }
        #expect(kinds("", .acknowledged) == [] && kinds("", .unknown) == [])
        #expect(kinds("", .failed) == [.answer])
        #expect(kinds("; the transaction was rolled back", .acknowledged) == [.answer])
    }

    @Test func transactionHasOneSnapshot() {
        func kinds(_ one: Int, _ other: Int) -> [Violation.Kind] {
            let transaction = self.unit(
                2, at: 5, (.control("BEGIN"), .success), (Self.read, Self.value(one)), (Self.read, Self.value(other)),
                (.commit, .success))
            return self.kinds(self.first, transaction)
        }
        #expect(kinds(0, 0) == [] && kinds(1, 1) == [])
        #expect(kinds(0, 1) == [.answer] && kinds(1, 0) == [.answer])
    }

    @Test func responsesBeforeTheSnapshotHaveTheirOwnStates() {
        let create = self.unit(
            1, at: 17, (Self.write("BEGIN; UPDATE t SET v = 1, unit = ?1; CREATE TABLE x (a); COMMIT"), .success))
        let missing = (
            SQLRequest.query(SQLStatement(.read, "SELECT * FROM x")),
            SQLResponse.error(code: 1, message: "no such table: x")
        )
        let begin = (SQLRequest.control("BEGIN"), SQLResponse.success)
        #expect(self.kinds(create, self.unit(2, at: 5, begin, missing, (Self.read, Self.value(1)))) == [])
        #expect(self.kinds(create, self.unit(2, at: 15, begin, (Self.read, Self.value(1)), missing)) == [.answer])
    }

    @Test func earlyResponsesCountOnceTheyAreConfirmed() {
        func kinds(_ end: SQLResponse, isEarly: Bool = true) -> [Violation.Kind] {
            var transaction = self.unit(
                2, at: 5, (.control("BEGIN IMMEDIATE"), .success), (Self.read, Self.value(7)), (.rollback, end))
            transaction.acceptsEarlyResponses = isEarly
            return self.kinds(self.first, transaction)
        }
        #expect(kinds(Self.timeout) == [])
        #expect(kinds(.confirmation) == [.answer] && kinds(.success) == [.answer])
        #expect(kinds(Self.timeout, isEarly: false) == [.answer])
    }

    @Test func sessionKeepsItsSettingsAndTemporaryTables() {
        let change = SQLRequest.execute(SQLStatement(.session, "PRAGMA foreign_keys = OFF"))
        func kinds(_ response: SQLResponse, then value: Int, in session: Int = 1) -> [Violation.Kind] {
            let read = (
                SQLRequest.query(SQLStatement(.read, "PRAGMA foreign_keys")), Self.value(value, named: "foreign_keys")
            )
            return self.kinds(
                self.unit(2, at: 1, session: 1, (change, response)), self.unit(3, at: 5, session: session, read),
                journal: [])
        }
        #expect(kinds(.success, then: 0) == [] && kinds(.success, then: 1) == [.answer])
        #expect(kinds(Self.timeout, then: 1) == [] && kinds(Self.timeout, then: 0) == [.answer])
        #expect(kinds(.success, then: 1, in: 2) == [])

        let create = SQLRequest.execute(SQLStatement(.session, "CREATE TEMP TABLE s AS SELECT 4 AS v"))
        let read = self.unit(3, at: 50, session: 1, (.query(SQLStatement(.read, "SELECT v FROM s")), Self.value(4)))
        for (end, expected) in [(SQLRequest.commit, [Violation.Kind]()), (.rollback, [.answer])] {
            let transaction = self.unit(
                2, at: 1, session: 1, (.control("BEGIN"), .success), (create, .success), (end, .success))
            #expect(self.kinds(transaction, read, journal: []) == expected)
        }
    }

    @Test func localReadsAreBoundedByLagAndTokens() {
        var write = self.first
        write.client = 0
        func kinds(lag: Int, tokens: [Int: Duration] = [:]) -> [Violation.Kind] {
            var read = self.unit(2, at: 30, (Self.read, Self.value(0)))
            read.staleness = SQLUnit.Staleness(maximumLag: .seconds(lag), tokens: tokens)
            return self.kinds(write, read)
        }
        #expect(kinds(lag: 15) == [] && kinds(lag: 5) == [.stale])
        #expect(kinds(lag: 15, tokens: [0: .seconds(25)]) == [.stale])
        #expect(kinds(lag: 15, tokens: [0: .seconds(15), 1: .seconds(25)]) == [])
    }

    @Test func batchHasAllEffectsOrNone() {
        func kinds(requiring count: Int, _ response: SQLResponse, journal: [Int]) -> [Violation.Kind] {
            let statement = SQLStatement(.write, "UPDATE t SET unit = ?1", requiredChanges: count)
            let batch = SQLRequest.batch([SQLStatement(.write, statement.sql), statement])
            return self.kinds(self.unit(1, at: 1, (batch, response)), journal: journal)
        }
        let (code, message) = PlainConnection.unexpectedChanges
        let failure = SQLResponse.error(code: code, message: message, statement: 1)
        #expect(kinds(requiring: 1, .results([SQLResult(changes: 1), SQLResult(changes: 1)]), journal: [1, 1]) == [])
        #expect(kinds(requiring: 0, failure, journal: []) == [])
        #expect(kinds(requiring: 0, failure, journal: [1]) == [.aborted])
        #expect(kinds(requiring: 1, failure, journal: []) == [.answer])
    }
}
