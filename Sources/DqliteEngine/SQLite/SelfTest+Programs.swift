internal import CDqliteSQLite
internal import DqliteProtocol

extension SelfTest {
    /// Checks each opcode with which ``Bytecode`` decides a result, and each message that gives an error its reason.
    /// SQLite promises neither. The opcodes that only choose a thread need no case.
    ///
    /// - Returns: The assumption that does not hold, or `nil` if all do.
    static func wrongAssumptionAboutStatements(in pager: Pager) throws(EngineError) -> String? {
        let authorizer = Authorizer(isStateless: false, isReadOnly: false, maximumCacheSize: 0, view: .overlay)
        let connection = try Connection(.overlay, of: pager, authorizer: authorizer, stopFlag: StopFlag(), limits: nil)
        defer { connection.rollBack() }
        try connection.execute(
            """
            PRAGMA temp_store = MEMORY; BEGIN; CREATE TABLE a (x, y); CREATE INDEX ax ON a (x); CREATE TABLE b (x);
            CREATE TABLE c (x NOT NULL); CREATE TABLE d (x REFERENCES b (x));
            CREATE TABLE f (x DEFAULT (changes())); CREATE TABLE g (x, y AS (abs(x)) STORED)
            """)
        var roots: [UInt32: String] = [:]
        for row in try connection.texts(of: "SELECT rootpage, name FROM sqlite_schema") {
            roots[UInt32(row[0]) ?? 0] = row[1]
        }
        // Each word is one conclusion, or the name of a table or an index whose entries the statement uses.
        let cases = [
            // OpenWrite, and a Halt that only ends the program.
            ("INSERT INTO b VALUES (1)", "b locks"),
            // HaltIfNull and Halt, with ABORT and with FAIL.
            ("INSERT INTO c VALUES (?)", "c expects locks"), ("INSERT OR FAIL INTO c VALUES (?)", "c fails locks"),
            ("INSERT INTO b (rowid) VALUES (?)", "b expects locks"),
            ("INSERT OR FAIL INTO b (rowid) VALUES (?)", "b fails locks"),
            // Function and PureFunc.
            ("INSERT INTO f DEFAULT VALUES", "counts expects f locks"), ("SELECT total_changes()", "counts expects"),
            ("INSERT INTO g VALUES (?)", "expects g locks"),
            // OpenRead, ReopenIdx, Count, and Clear.
            ("SELECT y FROM a INDEXED BY ax WHERE x = 1 AND y = 2 OR x > 3 AND x < 4", "a ax"),
            ("SELECT count(*) FROM a", ""), ("DELETE FROM a", "a ax locks"),
            // VOpen, and a Transaction that writes only TEMP objects.
            ("SELECT * FROM pragma_table_info('a')", "virtual"), ("CREATE TEMP TABLE h (x)", ""),
        ]
        for (sql, expected) in cases {
            let found = Self.conclusions(about: sql, roots: roots, on: connection).joined(separator: " ")
            guard found == expected else { return "the program of \(sql) shows \(found) instead of \(expected)" }
        }
        let errors: [(String, FailureReason)] = [
            ("SELECT * FROM missing", .missingTable), ("SELECT missing FROM a", .other),
            ("SELECT * FROM pragma_foreign_key_check('d')", .foreignKeyMismatch),
        ]
        for (sql, reason) in errors {
            do {
                try connection.forEachRow(of: sql) { _ in }
            } catch  where error.reason(withMessage: connection.message) == reason {
                continue
            } catch {}
            return "\(sql) fails in an unknown way"
        }
        return nil
    }

    private static func conclusions(about sql: String, roots: [UInt32: String], on connection: Connection) -> [String] {
        guard let statement = Statement.ofEngine(sql, on: connection),
            let program = Statement.ofEngine("EXPLAIN \(sql)", on: connection)
        else { return ["an error"] }
        let answers = [
            "counts": Bytecode.callsCount(statement, on: connection),
            "expects": Bytecode.expectsErrors(statement, on: connection),
            "fails": Bytecode.mayFailWithoutUndoing(statement, on: connection),
            "locks": Bytecode.locksDatabase(sql, on: connection),
            "virtual": Bytecode.opensVirtualTable(statement, on: connection),
        ]
        let trees = Bytecode.trees(usedBy: program, on: connection)?.compactMap { roots[$0] } ?? ["an error"]
        return (answers.filter { $0.value != false }.map(\.key) + trees).sorted()
    }
}
