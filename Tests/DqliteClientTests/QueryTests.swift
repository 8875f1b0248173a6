import DqliteSQL
import NIOCore
import TestTraits
import Testing

@testable import DqliteClient

@Suite(.exclusive) struct QueryTests {
    @Test func interpolatedValuesBecomeParameters() {
        let name = "x'; DROP TABLE t; --"
        let missing: Int? = nil
        let query: DqliteQuery =
            "SELECT \(1), \(name), \(2.5), \(missing), \([1, 2] as [UInt8]), \(true) FROM \(unescaped: "\"t\"")"
        #expect(query.sql == "SELECT ?, ?, ?, ?, ?, ? FROM \"t\"")
        #expect(
            query.bindings.values == [
                .integer(1), .text(name), .real(2.5), .null, .blob(ByteBuffer(bytes: [1, 2])), .integer(1),
            ])
    }

    @Test func standardTypesAreEncodedAsSQLiteValues() {
        enum Color: String, DqliteCodable { case red }
        struct Tag: RawRepresentable, DqliteCodable { var rawValue: UInt16 }
        var bindings = DqliteBindings()
        bindings.append(Int8.min)
        bindings.append(UInt64(Int64.max))
        bindings.append(Float(0.5))
        bindings.append(Color.red)
        bindings.append(Tag(rawValue: 7))
        bindings.append("a b".prefix(1))
        bindings.append(Optional(Optional(3)))
        bindings.append(DqliteValue.text("t"))
        #expect(
            bindings.values == [
                .integer(-128), .integer(Int64.max), .real(0.5), .text("red"), .integer(7), .text("a"), .integer(3),
                .text("t"),
            ])
    }

    @Test func invalidInterpolationsAreRejected() async throws {
        struct Point: DqliteEncodable {
            func encode(into bindings: inout DqliteBindings) {
                bindings.append(1)
                bindings.append(2)
            }
        }
        struct Nothing: DqliteEncodable { func encode(into bindings: inout DqliteBindings) {} }
        let queries: [DqliteQuery] = [
            "UPDATE t SET p = \(Point()) WHERE id = \(7)", "SELECT \(Nothing())", "SELECT \(Optional(Point()))",
            "SELECT '\(1)'", "SELECT \"\(1)\"", "SELECT 1 -- \(1)", "SELECT /* \(1) */",
        ]
        for query in queries {
            #expect(query.bindings.problem != nil, "\(query.sql)")
            let error = #expect(throws: DqliteError.self) { try query.bindings.protocolValues() }
            #expect(error?.code == .invalidQuery)
        }
        let good: DqliteQuery = "SELECT 'it''s', \(1), \"?\", [a'b], \(2) -- '\n, \(3), 4 - 3, 4 / 2 /* ' */, \(4)"
        #expect(good.bindings.problem == nil && good.bindings.count == 4)
    }

    @Test func scannerFindsStatementsAndKeywords() {
        for (sql, several) in [
            ("SELECT 1", false), ("SELECT 1;", false), ("SELECT 1; \n;", false), ("SELECT ';a'", false),
            ("SELECT 1; -- a; b", false), ("SELECT 1; /* a */ ", false), ("SELECT 1;SELECT 2", true),
            ("SELECT 1; /* a */ SELECT 2", true), ("SELECT 1; -- a\nSELECT 2", true), ("SELECT '''';x", true),
        ] {
            #expect(SQLText.hasSeveralStatements(sql) == several, "\(sql)")
        }
        #expect(SQLText.contains("ROLLBACK", in: "insert or rollback into t"))
        #expect(!SQLText.contains("END", in: "INSERT INTO calendar (ending) VALUES (1)"))
        for sql in ["end", "COMMIT", "x;COMMIT", "-- a\nEnd;", "/* a */ COMMIT/**/", "x; 'b';END TRANSACTION"] {
            #expect(SQLText.mayCommit(sql), "\(sql)")
        }
        for sql in ["", "x", "UPDATE t SET a = CASE b WHEN 1 THEN 2 END", "x -- ;\nEND", "x ';COMMIT'", "ENDING"] {
            #expect(!SQLText.mayCommit(sql), "\(sql)")
        }
    }

    @Test func errorDescriptionContainsNoSQLOrData() {
        let error = DqliteError(
            .sqlite, outcome: .unknown, message: "secret 1",
            server: .init(extendedResultCode: 2067, message: "secret 2"), sql: "secret 3", file: "F.swift", line: 3)
        let advice = "String(reflecting:) shows the message"
        #expect(
            error.description
                == "DqliteError(sqlite SQLITE_CONSTRAINT_UNIQUE: \(advice), outcome: unknown at F.swift:3)")
        for secret in ["secret 1", "secret 2", "secret 3"] { #expect(error.debugDescription.contains(secret)) }
        #expect(error.server?.resultCode == 19 && error.isUniqueViolation && error.isConstraintViolation)
        #expect(!error.isForeignKeyViolation && !error.isNotNullViolation && !error.isCheckViolation && !error.isBusy)
    }

    @Test func errorNamesConstraintsAndMissingTables() {
        func error(_ code: UInt64, _ message: String) -> DqliteError {
            DqliteError(.sqlite, server: .init(extendedResultCode: code, message: message), file: "F.swift", line: 3)
        }
        let unique = error(2067, "UNIQUE constraint failed: sale.year, sale.number")
        #expect(unique.violatedConstraint == "sale.year, sale.number")
        #expect(unique.description.hasPrefix("DqliteError(sqlite SQLITE_CONSTRAINT_UNIQUE: UNIQUE constraint failed:"))
        #expect(error(787, "FOREIGN KEY constraint failed").violatedConstraint == nil)
        #expect(error(1, "no such table: sale").description.contains("SQLITE_ERROR: no such table: sale at F.swift:3"))
        let syntaxError = error(1, "near \"secret\": syntax error")
        #expect(syntaxError.description.contains("near \"…\": syntax error; String(reflecting:) shows the message"))
    }
}
