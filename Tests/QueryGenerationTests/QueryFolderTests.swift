import Foundation
import QueryGeneration
import TestTraits
import Testing

@Suite(.exclusive) final class QueryFolderTests {
    private let folder = FileManager.default.temporaryDirectory.appending(path: "queries-\(UUID().uuidString)")
    private var output: String { self.folder.path() + "/Generated" }

    init() throws {
        try self.write("CREATE TABLE book (title TEXT NOT NULL);", "Migrations/0001_create_book.sql")
        try self.write("-- name: titles :many\n-- scan: ok\nSELECT title FROM book;", "Queries/Books.sql")
    }

    deinit { try? FileManager.default.removeItem(at: self.folder) }

    private func write(_ text: String, _ path: String) throws {
        let file = self.folder.appending(path: path)
        try FileManager.default.createDirectory(at: file.deletingLastPathComponent(), withIntermediateDirectories: true)
        try text.write(to: file, atomically: true, encoding: .utf8)
    }

    private func generate() throws -> [QueryGeneration.File] {
        let result = try QueryFolder(self.folder.path()).generate()
        #expect(result.diagnostics.isEmpty)
        return result.files
    }

    @Test func staleFilesAreFoundAndReplaced() throws {
        var files = try self.generate()
        #expect(try QueryFolder.staleFiles(files, in: self.output).count == 2)
        try QueryFolder.write(files, to: self.output)
        #expect(try QueryFolder.staleFiles(files, in: self.output).isEmpty)

        try self.write("-- name: allTitles :many\n-- scan: ok\nSELECT title FROM book;", "Queries/Books.sql")
        files = try self.generate()
        #expect(try QueryFolder.staleFiles(files, in: self.output) == [self.output + "/Books.sql.swift"])
    }

    @Test func codeForRemovedQueryFilesIsRemoved() throws {
        try QueryFolder.write(try self.generate(), to: self.output)
        try FileManager.default.removeItem(at: self.folder.appending(path: "Queries/Books.sql"))
        let files = try self.generate()
        #expect(try QueryFolder.staleFiles(files, in: self.output) == [self.output + "/Books.sql.swift"])
        try QueryFolder.write(files, to: self.output)
        #expect(try FileManager.default.contentsOfDirectory(atPath: self.output) == ["Migrations.sql.swift"])
    }

    @Test func lineEndsAndByteOrderMarksDoNotChangeTheCode() throws {
        let migration = "CREATE TABLE book (\n    title TEXT NOT NULL\n);\nCREATE INDEX book_title ON book (title);\n"
        let query = "-- name: titles :many\n-- scan: ok\n/* All\n   titles */\nSELECT title\nFROM book;\n"
        func files(_ convert: (String) -> String) throws -> [QueryGeneration.File] {
            try self.write(convert(migration), "Migrations/0001_create_book.sql")
            try self.write(convert(query), "Queries/Books.sql")
            try self.write(convert("access: public\n"), "queries.conf")
            return try self.generate()
        }
        let expected = try files { $0 }
        #expect(expected.count == 2)
        #expect(try files { "\u{feff}" + $0.replacing("\n", with: "\r\n") } == expected)
    }

    @Test func queryFileCannotReplaceTheMigrations() throws {
        try self.write("-- name: years :many\n-- scan: ok\nSELECT 1 FROM book;", "Queries/Migrations.sql")
        let result = try QueryFolder(self.folder.path()).generate()
        #expect(result.files.isEmpty)
        #expect(result.diagnostics.map(\.message).contains { $0.contains("Migrations.sql is reserved") })
    }

    // MARK: New migrations

    private func createMigration(_ name: String) throws -> String {
        let path = try QueryFolder(self.folder.path()).createMigration(name)
        #expect(FileManager.default.fileExists(atPath: path))
        return String(path.split(separator: "/").last!)
    }

    @Test func newMigrationHasTheNextNumber() throws {
        #expect(try self.createMigration("add_year") == "0002_add_year.sql")
        #expect(try self.createMigration("add_pages.sql") == "0003_add_pages.sql")
    }

    @Test func newMigrationFollowsTheHighestNumber() throws {
        try FileManager.default.removeItem(at: self.folder.appending(path: "Migrations"))
        for name in ["1_a", "2_a", "10_c", "notes"] { try self.write("SELECT 1;", "Migrations/\(name).sql") }
        #expect(try self.createMigration("c") == "11_c.sql")
    }

    @Test(arguments: ["", ".sql"])
    func newMigrationNeedsAName(name: String) {
        #expect(throws: QueryFolder.FileError.self) { try self.createMigration(name) }
    }

    @Test func newMigrationNeedsANumberThatExists() throws {
        try self.write("", "Migrations/\(Int.max)_last.sql")
        #expect(throws: QueryFolder.FileError.self) { try self.createMigration("next") }
    }
}
