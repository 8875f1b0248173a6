import TestTraits
import Testing

@testable import DqliteClient

@Suite(.exclusive) struct SchemaTests {
    private static let schema = DqliteSchema([
        .init(
            "book",
            columns: [
                .init("id", "INTEGER", primaryKeyPosition: 1), .init("title", "TEXT", isNotNull: true), .init("year"),
            ],
            indexes: [.init("book_by_year", on: ["year", nil]), .init(uniqueConstraintOn: ["title"])])
    ])

    /// Returns the differences between the expected schema and the schema after `change`.
    private func differences(_ change: (inout DqliteSchema.Table) -> Void) -> [String] {
        var table = Self.schema.tables[0]
        change(&table)
        return Self.schema.differences(in: DqliteSchema([table]))
    }

    @Test func eachDifferenceIsReported() {
        #expect(Self.schema.differences(in: DqliteSchema([])) == ["table book is missing"])
        #expect(self.differences { $0.columns.remove(at: 1) } == ["column book.title is missing"])
        #expect(
            self.differences { $0.columns[1].type = "BLOB" }
                == ["column book.title has the type BLOB instead of the type TEXT"])
        #expect(
            self.differences { $0.columns[2].type = "INT" } == ["column book.year has the type INT instead of no type"])
        #expect(
            self.differences { $0.columns[1].isNotNull = false } == ["column book.title is not declared as NOT NULL"])
        #expect(self.differences { $0.columns[2].isNotNull = true } == ["column book.year is declared as NOT NULL"])
        #expect(
            self.differences { $0.columns[0].primaryKeyPosition = nil }
                == ["column book.id has primary key position none instead of 1"])
        #expect(self.differences { $0.indexes.remove(at: 0) } == ["index book_by_year is missing"])
        #expect(self.differences { $0.indexes[0].isUnique = true } == ["index book_by_year is unique"])
        #expect(
            self.differences { $0.indexes[0].columns = ["year"] }
                == ["index book_by_year is on (year) instead of (year, an expression)"])
        #expect(self.differences { $0.indexes.remove(at: 1) } == ["table book has no UNIQUE constraint on (title)"])
        #expect(
            self.differences {
                $0.columns[0].type = "TEXT"
                $0.indexes = []
            }.count == 3)
    }

    @Test func additionsAndCapitalizationAreIgnored() {
        #expect(
            self.differences {
                $0.name = "Book"
                $0.columns.insert(.init("author", "TEXT", isNotNull: true), at: 0)
                $0.columns[1].name = "ID"
                $0.columns[1].type = "integer"
                $0.indexes.insert(.init("book_by_author", on: ["author"]), at: 0)
                $0.indexes[1].name = "BOOK_by_year"
                $0.indexes[2].name = "unique_title"
            }.isEmpty)
    }

    @Test func checksumIgnoresOnlyCarriageReturns() {
        let checksum = DqliteMigration("a", sql: "CREATE TABLE t (\n  a\n);").checksum
        #expect(checksum.count == 16)
        #expect(DqliteMigration("b", sql: "CREATE TABLE t (\r\n  a\r\n);").checksum == checksum)
        #expect(DqliteMigration("a", sql: "CREATE TABLE t (\n a\n);").checksum != checksum)
        // Databases contain these checksums, so the algorithm must never change.
        #expect(DqliteMigration("a", sql: "").checksum == "cbf29ce484222325")
        #expect(DqliteMigration("a", sql: "a").checksum == "af63dc4c8601ec8c")
    }
}
