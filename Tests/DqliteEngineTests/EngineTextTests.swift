import DqliteSQL
import TestTraits
import Testing

@testable import DqliteEngine

@Suite("Names, SQL text, and declared types", .exclusive)
struct EngineTextTests {
    @Test("plain file names and URIs are accepted as database names")
    func acceptedNames() throws {
        for name in ["a", "my database.db", "grüße", ".hidden", "a-walk", String(repeating: "x", count: 247), "file"] {
            let parsed = try DatabaseName(name)
            #expect(parsed.file == name && parsed.mode == .readWriteCreate)
        }
        for (text, file, mode) in [
            ("file:a%20b?mode=ro#x", "a b", DatabaseName.Mode.readOnly), ("file:a?", "a", .readWriteCreate),
            ("file:a?&cache=private&mode=rw", "a", .readWrite),
        ] {
            let parsed = try DatabaseName(text)
            #expect(parsed.file == file && parsed.mode == mode)
        }
    }

    @Test(
        "invalid database names are rejected with a reason",
        arguments: [
            ("", "is empty"), (".", "not a plain"), ("..", "not a plain"), ("a/b", "not a plain"),
            ("/a", "not a plain"),
            ("a\0b", "NUL"), ("x-wal", "ends in -wal"), ("x-shm", "ends in -shm"), ("x-journal", "ends in -journal"),
            (":memory:", "\":memory:\" is not supported"), ("file::memory:", "\":memory:\" is not supported"),
            (String(repeating: "x", count: 248), "at most 247"), ("file:", "is empty"),
            ("file:///etc/passwd", "not a plain"),
            ("file:a%2fb", "not a plain"), ("file:a%2", "two hexadecimal"), ("file:a%zz", "two hexadecimal"),
            ("file:a%00", "NUL"), ("file:%ff", "UTF-8"), ("file:a?mode=memory", "mode=memory is not supported"),
            ("file:a?mode=x", "mode=x is not supported"), ("file:a?vfs=unix", "vfs=unix is not supported"),
            ("file:a?cache=shared", "cache=shared is not supported"),
            ("file:a?immutable=1", "immutable=1 is not supported"),
            ("file:a?foo", "foo= is not supported"), ("file:a?mo%64e=memory", "mode=memory is not supported"),
        ])
    func rejectedNames(name: String, reason: String) {
        let error = #expect(throws: EngineError.self) { try DatabaseName(name) }
        #expect(error?.code == 14)
        #expect(error?.message.contains(reason) ?? false, "\(error?.message ?? "")")
    }

    @Test("whitespace and comments are recognized as in SQLite")
    func blanks() {
        func isBlank(_ sql: String) -> Bool { Array(sql.utf8).withUnsafeBytes { SQLText.isBlank($0) } }
        for sql in [
            "", " \t\n\r\u{c}", ";;", "--", "-- x", "--\n;", "/**/", "/* x", "/* * / */ ;", "\u{feff}", " \u{b}\u{b} ",
        ] {
            #expect(isBlank(sql), "\(sql)")
        }
        for sql in ["x", "- - x", "--\nx", "/*", "/ *", "/**/x", "\u{b}"] { #expect(!isBlank(sql), "\(sql)") }
    }

    @Test("a keyword is found after comments, in uppercase or lowercase, and only as a whole word")
    func keywords() {
        func begins(_ sql: String) -> Bool { Array(sql.utf8).withUnsafeBytes { SQLText.begins($0, with: "VACUUM") } }
        for sql in ["VACUUM", "vacuum;", " /* x */ VaCuUm INTO 'x'", ";vacuum", "\n\u{b}vacuum"] {
            #expect(begins(sql), "\(sql)")
        }
        for sql in ["VACUUMS", "VACUU", "vacuum1", "vacuum_", "vacuumä", "SELECT vacuum"] {
            #expect(!begins(sql), "\(sql)")
        }
    }

    @Test("declared types determine which columns contain times and booleans")
    func declaredTypes() {
        for (text, type) in [
            ("DATETIME", ColumnType.time), ("date", .time), ("TimeStamp", .time), ("BOOLEAN", .boolean),
            ("boolean", .boolean),
            ("DATETIM", .plain), ("DATETIME2", .plain), ("", .plain), ("BOOL", .plain), ("INTEGER", .plain),
        ] {
            #expect(ColumnType(declaration: text) == type, "\(text)")
        }
        #expect(ColumnType(declaration: nil) == .plain)
    }

    @Test("SQLite versions that are too old or not thread-safe are rejected")
    func sqliteVersions() {
        #expect(throws: Never.self) { try SQLiteVersion.check() }
        #expect(throws: Never.self) { try SQLiteVersion.check(running: 3_040_000, isThreadSafe: true) }
        #expect(throws: EngineError.self) { try SQLiteVersion.check(running: 3_040_001, isThreadSafe: false) }
        let error = #expect(throws: EngineError.self) {
            try SQLiteVersion.check(running: 3_039_004, isThreadSafe: true)
        }
        #expect(error?.message == "SQLite 3.39.4 is too old; use 3.40.0 or newer")
    }
}
