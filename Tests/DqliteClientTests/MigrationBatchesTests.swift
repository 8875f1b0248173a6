import TestTraits
import Testing

@testable import DqliteClient

@Suite(.exclusive) struct MigrationBatchesTests {
    private static let statements = [
        "CREATE TABLE \"a;\" (trigger, [b;], `c;`);", " -- create trigger;\nINSERT INTO a VALUES ('it''s; é');",
        "/* ; */ create /* ; */ TEMP\ntrigger t AFTER INSERT ON a BEGIN SELECT CASE 1 WHEN 1 THEN 2 END; "
            + "SELECT '; END;'; -- end;\n End /**/ ;",
        "DROP TRIGGER t;", "CREATE TRIGGER\"t\"DELETE ON a BEGIN SELECT 1;END;", "SELECT 1",
    ]

    @Test func textIsSplitOnlyBetweenStatements() {
        #expect(MigrationBatches.split(Self.statements.joined(), size: 1) == Self.statements)
    }

    @Test func batchesStaySmall() {
        let sql = String(repeating: "INSERT INTO a VALUES (1);\n", count: 10_000)
        let batches = MigrationBatches.split(sql)
        #expect(batches.joined() == sql)
        #expect(batches.count == 8 && batches.allSatisfy { $0.utf8.count < 33 << 10 })
    }
}
