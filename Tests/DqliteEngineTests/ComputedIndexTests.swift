import TestTraits
import Testing

@testable import DqliteEngine

@Suite(.exclusive) struct ComputedIndexTests {
    @Test(arguments: [
        ("(a)", false), ("((a))", false), ("('a' COLLATE NOCASE DESC, stored)", false), ("(\"a + 1\")", false),
        ("(a + 1)", true), ("(a, lower(a))", true), ("(virtual)", true), ("(a) WHERE a", true), ("(\"b\")", true),
    ])
    func indexIsComputedIfSQLiteEvaluatesSomething(definition: String, isComputed: Bool) throws {
        let database = try PlainDatabase.inMemory()
        try database.run(#"CREATE TABLE "t (" (a UNIQUE, "a + 1", virtual AS (a), stored AS (a) STORED)"#)
        try database.run(#"CREATE INDEX "i'" ON "t (" \#(definition)"#)
        #expect(try ComputedIndex.all(in: database).map(\.name) == (isComputed ? ["i'"] : []))
    }
}
