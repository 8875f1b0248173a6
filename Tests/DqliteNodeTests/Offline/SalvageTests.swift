import DqliteLog
import Foundation
import TestTraits
import Testing

@testable import DqliteNode

/// Plain SQLite has the expected rows, and its table `dbstat` says how many of them a page contains.
@Suite(.exclusive, .timeLimit(.minutes(2)))
struct SalvageTests {
    private static let numbers = StoppedNode.numbers(300)
    private static let schema = """
        PRAGMA user_version = -7;
        CREATE TABLE t (id INTEGER PRIMARY KEY AUTOINCREMENT, v TEXT UNIQUE, twice AS (id * 2) STORED);
        \(numbers) INSERT INTO t (v) SELECT printf('%d %.80c', x, '.') FROM n;
        DELETE FROM t WHERE id > 290;
        ALTER TABLE t ADD COLUMN later DEFAULT 'old';
        CREATE TABLE "w ""1" (a, k TEXT PRIMARY KEY COLLATE NOCASE, UNIQUE (a, k)) WITHOUT ROWID;
        \(numbers) INSERT INTO "w ""1" SELECT x / 7.0, printf('%d %.80c', x, '-') FROM n;
        CREATE TABLE big (rowid, v);
        \(StoppedNode.numbers(4)) INSERT INTO big (oid, rowid, v) SELECT -x, x'00ff', printf('%.9000c', x) FROM n;
        CREATE INDEX i ON t (twice) WHERE id > 3;
        CREATE VIEW view AS SELECT v FROM t;
        CREATE TRIGGER copy AFTER INSERT ON t BEGIN INSERT INTO big VALUES (0, 0); END;
        CREATE VIRTUAL TABLE f USING fts5 (text);
        \(numbers) INSERT INTO f SELECT printf('word%d common %.40c', x, 'z') FROM n;
        CREATE VIRTUAL TABLE e USING fts4 (content=t, v);
        INSERT INTO e (e) VALUES ('rebuild');
        ANALYZE
        """
    /// The queries that return all rows, by the name of the table that stores them.
    private static let queries = [
        "t": "SELECT id || quote(v) || twice || later FROM t",
        "w \"1": "SELECT quote(a) || k FROM \"w \"\"1\"",
        "big": "SELECT oid || quote(rowid) || v FROM big",
        "f_content": "SELECT rowid || text FROM f WHERE f MATCH 'common'",
    ]
    private static let write = VerificationTests.write
    private static let rows = "SELECT id || v FROM t"

    /// Returns the number of rows that the output lacks. It must not have any other difference.
    private static func missing(_ query: String, in file: String, _ node: StoppedNode) throws -> Int {
        let (expected, found) = (try PlainSQLite.rows(in: node.oracle, query), try PlainSQLite.rows(in: file, query))
        let isSubset = Set(found).isSubset(of: expected) && Set(found).count == found.count
        #expect(isSubset, "\(query)")
        return expected.count - found.count
    }

    @Test func damagedPageLosesExactlyItsRows() async throws {
        try await StoppedNode.with(imported: Self.schema, logged: [Self.write]) { node in
            let kinds = try PlainSQLite.rows(
                in: node.file,
                """
                SELECT max(pageno) || '/' || ncell || '/' || pagetype || '/' || name FROM dbstat
                WHERE name IN ('t', 'w "1', 'big', 'i', 'f_content', 'f_data', 'f_config', 'e_segments')
                GROUP BY name, pagetype
                """)
            #expect(kinds.count >= 12)
            for kind in kinds {
                let fields = kind.split(separator: "/").map(String.init)
                let (page, cells, type, table) = (Int(fields[0])!, Int(fields[1])!, fields[2], fields[3])
                try node.flip(page: page)
                let (file, report, hasLoss) = try node.salvage()
                try node.flip(page: page)
                let lost = type == "overflow" ? 1 : type == "leaf" || table == "w \"1" ? cells : 0
                for (name, query) in Self.queries {
                    #expect(try Self.missing(query, in: file, node) == (name == table ? lost : 0), "\(kind): \(report)")
                }
                let hasLostRows = Self.queries[table] != nil && lost > 0
                #expect(hasLoss == (hasLostRows || table == "f_config"), "\(kind): \(report)")
                if hasLostRows {
                    #expect(report.contains("table \"\(table.replacing("\"", with: "\"\""))\" has"))
                }
                let others = """
                    SELECT type || name || tbl_name || ifnull(sql, '') FROM sqlite_schema
                    WHERE name NOT LIKE 'sqlite_stat%' ORDER BY 1;
                    PRAGMA user_version; SELECT name || seq FROM sqlite_sequence;
                    INSERT INTO f (f) VALUES ('integrity-check'); INSERT INTO e (e) VALUES ('integrity-check')
                    """
                #expect(try PlainSQLite.rows(in: file, others) == PlainSQLite.rows(in: node.oracle, others), "\(kind)")
            }
            try await StoppedNode.import(node.path + "/output/test.db", into: node.path + "/imported")
        }
    }

    @Test func rowsOfUnknownTablesAreKeptApart() async throws {
        let tables = (1...3).map { number in
            "CREATE TABLE t\(number) (v /* \(String(repeating: "-", count: 3000)) */);"
                + "\(Self.numbers) INSERT INTO t\(number) SELECT printf('\(number) %d %.80c', x, '.') FROM n;"
        }
        try await StoppedNode.with(imported: tables.joined(), logged: ["DELETE FROM t3 WHERE rowid > 100"]) { node in
            func check(damaging pages: [Int], keptApart: [String], intact: [String]) throws {
                for page in pages { try node.flip(page: page) }
                let (file, report, hasLoss) = try node.salvage()
                for page in pages { try node.flip(page: page) }
                let query = keptApart.map { "SELECT rowid || v FROM \($0)" }.joined(separator: ";")
                let found = try PlainSQLite.rows(in: file, "SELECT id || c1 FROM lost_and_found").sorted()
                #expect(try found == PlainSQLite.rows(in: node.oracle, query).sorted())
                #expect(hasLoss && report.contains("\"lost_and_found\" has \(found.count) rows"), "\(report)")
                for table in intact { #expect(try Self.missing("SELECT v FROM \(table)", in: file, node) == 0) }
            }
            let roots = try node.pages(where: "name IN ('t1', 't2') AND path = '/'")
            try check(damaging: roots, keptApart: ["t1", "t2"], intact: ["t3"])
            let schema = try node.pages(where: "name LIKE 'sqlite_%' AND pagetype = 'leaf' ORDER BY path")
            try check(damaging: [schema[0]], keptApart: ["t1"], intact: ["t2", "t3"])
        }
    }

    @Test func damagedFirstPageKeepsTheRows() async throws {
        let update = "UPDATE t SET v = replace(v, '100', '200') WHERE id = 7"
        try await StoppedNode.with(imported: VerificationTests.table, logged: [update]) { node in
            try node.flip(page: 1)
            let (file, report, hasLoss) = try node.salvage()
            #expect(hasLoss && report.contains("the schema lacks") && report.contains("may include deleted rows"))
            let found = try PlainSQLite.rows(in: file, "SELECT id || c2 FROM lost_and_found ORDER BY id")
            #expect(try found == PlainSQLite.rows(in: node.oracle, Self.rows))
        }
    }

    @Test(arguments: ["page", "page and checksums", "file", "identity", "first entries", "moved aside", "half moved"])
    func logAndFileCompleteEachOther(_ loss: String) async throws {
        try await StoppedNode.with(logged: [VerificationTests.table]) { node in
            try await node.runAndCrash(["DELETE FROM t WHERE id % 50 = 0 AND id > 300", VerificationTests.fill])
            if loss.hasPrefix("page") || loss == "moved aside" { try node.flip(page: 3) }
            if loss.hasSuffix("checksums") { try node.remove("checksums") }
            if loss == "file" { try node.remove("databases/test") }
            if loss == "identity" { try node.write([], to: "identity") }
            if loss == "first entries" { try node.flip("log/segment-0000000000000001", at: 3000) }
            if loss == "half moved" {
                let moving = node.directory + "/damaged-moving"
                try FileManager.default.createDirectory(atPath: moving, withIntermediateDirectories: false)
                try FileManager.default.moveItem(atPath: node.directory + "/log", toPath: moving + "/log")
            }
            if loss == "moved aside" {
                let aside = node.directory + "/damaged/"
                try FileManager.default.createDirectory(atPath: aside, withIntermediateDirectories: false)
                for name in ["log", "databases", "checksums"] {
                    try FileManager.default.moveItem(atPath: "\(node.directory)/\(name)", toPath: aside + name)
                }
                try Log(directory: node.directory + "/log").close()
            }
            let (file, report, hasLoss) = try node.salvage()
            #expect(try Self.missing(Self.rows, in: file, node) == 0 && !hasLoss, "\(report)")
        }
    }

    @Test func transactionsAfterLostEntryAreLeftOut() async throws {
        try await StoppedNode.with(imported: VerificationTests.table, logged: [Self.write]) { node in
            try await node.runAndCrash(["first", "second", "third"].map { "INSERT INTO other VALUES ('the \($0)')" })
            let segment = "log/segment-0000000000000001"
            try node.flip(
                segment, at: try #require(try node.read(segment).firstRange(of: "the second".utf8)).lowerBound)
            let (file, report, hasLoss) = try node.salvage()
            #expect(try PlainSQLite.rows(in: file, "SELECT a FROM other") == ["the first"])
            #expect(hasLoss && report.contains("left out: 1") && report.contains(segment), "\(report)")
        }
    }

    @Test(arguments: [false, true]) func savedChecksumsWorkWithoutLog(isEmpty: Bool) async throws {
        try await StoppedNode.with(logged: [VerificationTests.table]) { node in
            let condition = "name = 't' AND pagetype = 'leaf'"
            let (page, cells) = (try node.pages(where: condition)[2], try node.pages("ncell", where: condition)[2])
            try node.flip(page: page)
            try node.remove("log")
            if isEmpty { try Log(directory: node.directory + "/log").close() }
            let (file, report, hasLoss) = try node.salvage()
            #expect(try Self.missing(Self.rows, in: file, node) == cells)
            #expect(hasLoss && report.contains("later transactions may be lost"))
        }
    }

    @Test func damageThatCannotBeLocatedIsNeverOfferedAsVerified() async throws {
        try await StoppedNode.with(imported: VerificationTests.table, logged: [Self.write]) { node in
            try node.flip(page: try node.pages(where: "name = 't' AND pagetype = 'leaf'")[0])
            try node.remove("checksums")
            let (file, report, hasLoss) = try node.salvage()
            #expect(hasLoss && report.contains("NOT VERIFIED") && !FileManager.default.fileExists(atPath: file))
            #expect(try PlainSQLite.rows(in: node.path + "/output/unverified/test.db", Self.rows).count == 400)
        }
    }

    @Test(arguments: ["unverified", "damaged"]) func importOmitsNothingThatIsSetAside(_ name: String) async throws {
        try await StoppedNode.with(logged: [VerificationTests.table]) { node in
            _ = try node.salvage()
            let (output, files): (String, FileManager) = (node.path + "/output", .default)
            try files.createDirectory(atPath: "\(output)/\(name)", withIntermediateDirectories: false)
            #expect(try BackupFolder.databases(in: output).count == 1)
            try files.copyItem(atPath: output + "/test.db", toPath: "\(output)/\(name)/other.db")
            let error = #expect(throws: DqliteNodeError.self) { try BackupFolder.databases(in: output) }
            #expect(error?.description.contains("\(output)/\(name)") == true)
            try files.moveItem(atPath: "\(output)/\(name)", toPath: node.path + "/checked")
            #expect(try BackupFolder.databases(in: output).count == 1)
        }
    }

    @Test(arguments: RecordedCluster.releases, ["single-stopped", "single-killed"])
    func releasedDirectoriesAreSaved(release: String, name: String) async throws {
        try await RecordedCluster.with(release, name) { cluster in
            let output = cluster.path + "/output"
            #expect(try !DirectorySalvage(dataDirectory: cluster.directory(1), output: output) { _ in }.hasLoss)
            let query = "SELECT id || quote(name) || quote(price) || quote(picture) FROM items"
            let recorded = try String(contentsOfFile: cluster.path + "/statements.sql", encoding: .utf8)
            #expect(
                try PlainSQLite.rows(in: output + "/test.db", query)
                    == PlainSQLite.rows(in: ":memory:", recorded + query))
        }
    }
}
