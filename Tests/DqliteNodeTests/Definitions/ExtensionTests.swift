// The SQLite of macOS cannot load extensions.
#if os(Linux)
    import DqliteClient
    import DqliteNode
    import DqliteTesting
    import Foundation
    import NodeProcess
    import TestSupport
    import TestTraits
    import Testing

    /// Extensions that the tests compile. `scripts/test-extension` uses a real one, with a module.
    @Suite(.exclusive, .blocking, .timeLimit(.minutes(2))) struct ExtensionTests {
        /// Compiles an extension with a function that multiplies by `factor`, and an unsafe one.
        private static func library(in folder: String, factor: Int, name: String = "scale", more: String = "") throws
            -> String
        {
            let path = "\(folder)/\(UUID()).so"
            let source = """
                #include <sqlite3ext.h>
                #include <stdlib.h>
                SQLITE_EXTENSION_INIT1
                static void scale(sqlite3_context *context, int count, sqlite3_value **values) {
                    sqlite3_result_int(context, \(factor) * sqlite3_value_int(values[0]));
                }
                int same(void *data, int a, const void *left, int b, const void *right) { return 0; }
                void needed(void *data, sqlite3 *db, int encoding, const char *name) {
                    sqlite3_create_collation(db, name, SQLITE_UTF8, 0, same);
                }
                void run(sqlite3_context *context, int count, sqlite3_value **values) {
                    const char *sql = (const char *)sqlite3_value_text(values[0]);
                    sqlite3_result_int(context, sqlite3_exec(sqlite3_context_db_handle(context), sql, 0, 0, 0));
                }
                // A module whose tables have one row. With data, it has the mark, and 2 makes it need an argument.
                static int connect(sqlite3 *db, void *data, int count, const char *const *words, sqlite3_vtab **table,
                                   char **error) {
                    if (data == (void *)2 && count < 4) return SQLITE_ERROR;
                    *table = calloc(1, sizeof **table);
                    if (data) sqlite3_vtab_config(db, SQLITE_VTAB_DIRECTONLY);
                    return sqlite3_declare_vtab(db, "CREATE TABLE x (value)");
                }
                struct cursor { sqlite3_vtab_cursor base; int isDone; };
                static int plan(sqlite3_vtab *table, sqlite3_index_info *info) { return SQLITE_OK; }
                static int drop(sqlite3_vtab *table) { return free(table), SQLITE_OK; }
                static int begin(sqlite3_vtab *table, sqlite3_vtab_cursor **c) { return *c = calloc(1, 64), SQLITE_OK; }
                static int end(sqlite3_vtab_cursor *c) { return free(c), SQLITE_OK; }
                static int first(sqlite3_vtab_cursor *c, int a, const char *b, int n, sqlite3_value **v) { return 0; }
                static int next(sqlite3_vtab_cursor *c) { return ((struct cursor *)c)->isDone = 1, SQLITE_OK; }
                static int done(sqlite3_vtab_cursor *c) { return ((struct cursor *)c)->isDone; }
                static int column(sqlite3_vtab_cursor *c, sqlite3_context *context, int number) {
                    return sqlite3_result_text(context, "secret", -1, 0), SQLITE_OK;
                }
                sqlite3_module module = {1, connect, connect, plan, drop, drop, begin, end, first, next, done, column};
                int sqlite3_extension_init(sqlite3 *db, char **error, const sqlite3_api_routines *api) {
                    SQLITE_EXTENSION_INIT2(api);
                    sqlite3_create_function(db, "peek", 1, SQLITE_UTF8 | SQLITE_DIRECTONLY, 0, scale, 0, 0);
                    \(more)
                    return sqlite3_create_function(db, "\(name)", 1, SQLITE_ANY | SQLITE_DETERMINISTIC, 0, scale, 0, 0);
                }
                """
            try source.write(toFile: path + ".c", atomically: false, encoding: .utf8)
            let compiler = try ChildProcess(["/usr/bin/env", "clang", "-shared", "-fPIC", "-o", path, path + ".c"])
            try #require(compiler.blockUntilEnd().status == 0, "\(compiler.errors)")
            return path
        }

        private func tool(_ arguments: String...) async throws -> ChildProcess.Ended {
            try await Tool.run(arguments)
        }

        @Test func otherFileIsAnotherVersionUnlessTheOperatorSaysOtherwise() async throws {
            try await withTemporaryDirectoryAsync { folder in
                let (first, other) = (try Self.library(in: folder, factor: 2), try Self.library(in: folder, factor: 3))
                let rebuilt = try Self.library(in: folder, factor: 2, more: "sqlite3_libversion_number();")
                try await DqliteTestCluster.with(nodes: 1, configure: { $0.extensions = [.init(path: first)] }) {
                    cluster in
                    let insert = "INSERT INTO t VALUES (2)"
                    try await cluster.withClient { client in
                        try await client.execute("CREATE TABLE t (a); CREATE UNIQUE INDEX i ON t (scale(a))")
                        #expect(try await client.failure(of: insert) == "")
                        #expect(
                            try await client.failure(of: "SELECT peek(1)").hasSuffix("unsafe for the SQL of clients"))
                    }
                    let backup = ["backup", "--members", cluster.addresses[0].description, "test", folder + "/copy.db"]
                    for (flags, status) in [([], 0), (["--extension", first], 0), (["--extension", other], 1)] {
                        let result = try await Tool.run(backup + flags)
                        #expect(result.status == status, "\(result.errors)")
                    }
                    try await cluster.restart(1, version: nil) { $0.extensions = [.init(path: rebuilt)] }
                    let failure = try await cluster.withClient { try await $0.failure(of: insert) }
                    let version = try #require(
                        failure.firstMatch(of: /depends on version (\d+) of the function scale/)?.1)
                    try await cluster.restart(1, version: nil) {
                        $0.extensions = [.init(stringLiteral: "\(rebuilt)@\(version)")]
                    }
                    try await cluster.withClient { client throws in
                        #expect(try await client.failure(of: insert).hasPrefix("UNIQUE"))
                    }
                }
                let (file, data) = (folder + "/copy.db", folder + "/data")
                #expect(
                    try await self.tool("import", "--data-dir", data, "a", file).errors.contains("the function scale."))
                let result = try await self.tool("import", "--data-dir", data, "--extension", first, "b", file)
                #expect(result.status == 0 && result.errors == "")
            }
        }

        @Test func offlineCommandsUseOnlyTheRecordedVersion() async throws {
            try await withTemporaryDirectoryAsync { folder in
                let (right, other) = (try Self.library(in: folder, factor: 2), try Self.library(in: folder, factor: 3))
                let node = StoppedNode(path: folder)
                try await DqliteTestCluster.with(nodes: 1) {
                    ($0.dataDirectory, $0.extensions) = (node.directory, [.init(path: right)])
                } _: { cluster in
                    try await cluster.withClient {
                        try await $0.execute("CREATE TABLE t (a); CREATE INDEX i ON t (scale(a))")
                        try await $0.execute("INSERT INTO t VALUES (1), (2)")
                    }
                }
                var files: [Data] = []
                for library in [right, other] {
                    let output = "\(folder)/saved-\(files.count)"
                    let saved = try await self.tool(
                        "salvage", "--data-dir", node.directory, "--extension", library, output)
                    let checked = try await self.tool("verify", "--data-dir", node.directory, "--extension", library)
                    for result in [saved, checked] {
                        #expect(result.status == 0, "\(result)")
                        #expect(result.output.contains("given version of the function scale") == (library == other))
                    }
                    files.append(try Data(contentsOf: URL(filePath: output + "/test.db")))
                }
                #expect(files[0] == files[1])
                let result = try await self.tool("verify", "--members", "127.0.0.1:0", "--extension", right)
                #expect(result.errors.contains("--extension needs --data-dir"))
            }
        }

        @Test func extensionCannotAddCollationsOnDemand() async throws {
            try await withTemporaryDirectoryAsync { folder in
                let path = try Self.library(in: folder, factor: 2, more: "sqlite3_collation_needed(db, 0, needed);")
                try await DqliteTestCluster.with(nodes: 1, configure: { $0.extensions = [.init(path: path)] }) {
                    cluster in
                    try await cluster.withClient { client throws in
                        let failure = try await client.failure(of: "CREATE TABLE t (a COLLATE lazy UNIQUE)")
                        #expect(failure.hasPrefix("no such collation sequence: lazy"))
                    }
                }
            }
        }

        private func withClient(_ paths: [String], _ body: (DqliteTestCluster, DqliteClient) async throws -> Void)
            async throws
        {
            try await DqliteTestCluster.with(nodes: 1) {
                $0.extensions = paths.map { .init(path: $0) }
            } _: { cluster in
                try await cluster.withClient { try await body(cluster, $0) }
            }
        }

        @Test func clientsCannotUseModulesWithTheMark() async throws {
            try await withTemporaryDirectoryAsync { folder in
                let modules = ["open", "scan", "parse"].enumerated().map {
                    "sqlite3_create_module(db, \"\($1)\", &module, (void *)\($0));"
                }
                let path = try Self.library(in: folder, factor: 2, more: modules.joined())
                let row = "'table', 't', 't', 0, 'CREATE VIRTUAL TABLE t USING parse (a)'"
                let forged =
                    "CREATE TABLE u (a); PRAGMA writable_schema = ON; INSERT INTO sqlite_schema VALUES (\(row))"
                #expect(try PlainDefinitions(path: folder + "/app.db").run(forged).failure == "")
                for sql in [
                    "SELECT * FROM scan", "CREATE VIRTUAL TABLE v USING scan", "CREATE VIRTUAL TABLE v USING parse (a)",
                    "/* */ create virtual table temp.probed using 'Parse' (a);", "SELECT * FROM t",
                ] {
                    // Each node finds the marks anew.
                    try await self.withClient([path]) { _, client in
                        if sql.hasSuffix(" t") {
                            try await client.importDatabase(named: "test", from: folder + "/app.db", replacing: true)
                            #expect(try await client.failure(of: "REINDEX") == "")
                        }
                        let failure = try await client.withConnection { try await $0.failure(of: sql) }
                        #expect(failure.hasSuffix("unsafe for the SQL of clients"), "\(sql): \(failure)")
                        try await client.execute("CREATE VIRTUAL TABLE w USING open (a)")
                        #expect(try await client.texts("SELECT * FROM w, open") == ["secret"])
                    }
                }
            }
        }

        @Test func functionCannotCommitWithoutTheProof() async throws {
            try await withTemporaryDirectoryAsync { folder in
                let more = #"sqlite3_create_function(db, "run", 1, SQLITE_UTF8, 0, run, 0, 0);"#
                let paths = try [2, 3].map { try Self.library(in: folder, factor: $0, more: more) }
                try await self.withClient([paths[0]]) { cluster, client in
                    // The record also gets the definitions of the SQL that a function runs.
                    try await client.withTransaction {
                        try await $0.execute("SELECT run('CREATE TABLE t (a); CREATE INDEX i ON t (scale(a))')")
                    }
                    try await client.execute("INSERT INTO t VALUES (1)")
                    try await cluster.restart(1, version: nil) { $0.extensions = [.init(path: paths[1])] }
                    for start in ["REINDEX", "PRAGMA defer_reindex"] {
                        let script = "BEGIN; \(start); SELECT run('COMMIT'); ROLLBACK"
                        #expect(try await client.withConnection { try await $0.failure(of: script) } == "")
                    }
                    try await cluster.restart(1, version: nil) { $0.extensions = [.init(path: paths[0])] }
                    #expect(try await client.texts("PRAGMA integrity_check") == ["ok"])
                }
            }
        }

        @Test func laterExtensionWinsAlsoOverSQLite() async throws {
            try await withTemporaryDirectoryAsync { folder in
                let more = """
                    sqlite3_exec(db, "SELECT * FROM sqlite_schema; PRAGMA compile_options", 0, 0, 0);
                    sqlite3_create_function(db, "ltrim", -1, SQLITE_UTF8 | SQLITE_DETERMINISTIC, 0, scale, 0, 0);
                    sqlite3_create_collation(db, "nocase", SQLITE_UTF8, 0, same);
                    sqlite3_create_module(db, "json_each", &module, 0);
                    for (int i = 0; i < 1800; i++) {
                        char name[9];
                        sqlite3_snprintf(9, name, "f%d", i / 2);
                        sqlite3_create_function(db, name, 1 + i % 2, SQLITE_UTF8, 0, scale, 0, 0);
                    }
                    """
                let paths = [
                    try Self.library(in: folder, factor: 2, name: "abs", more: more),
                    try Self.library(in: folder, factor: 3, name: "abs"),
                ]
                try await self.withClient(paths) { cluster, client in
                    let sql =
                        "SELECT abs(-1) || ltrim(5) || ('a' = 'b' COLLATE nocase) || f899(1, 2) || value FROM json_each"
                    #expect(try await client.texts(sql) == ["-31012secret"])
                    try await client.execute("CREATE TABLE t (a COLLATE nocase); CREATE INDEX i ON t (abs(a))")
                    try await client.execute("CREATE VIRTUAL TABLE v USING json_each")
                    try await cluster.restart(1, version: nil) { $0.extensions = [] }
                    let warnings = try await cluster.status().members[0].definitionWarnings.map {
                        $0.prefix { $0 != "," }
                    }
                    let lacking = ["collation nocase", "function abs", "module json_each"]
                    #expect(warnings == lacking.map { "it lacks the \($0)" })
                }
            }
        }

        @Test func unusableExtensionStopsTheNode() async throws {
            try await withTemporaryDirectoryAsync { folder in
                let good = try Self.library(in: folder, factor: 2)
                func library(_ code: String) throws -> String { try Self.library(in: folder, factor: 2, more: code) }
                let write = #"sqlite3_exec(db, "CREATE TABLE IF NOT EXISTS own (a)", 0, 0, error)"#
                for (path, message) in [
                    (folder + "/missing.so", "No such file"), (folder, "not a regular file"),
                    (good + ".c", "cannot load the extension"), (good + "@0", "versions are at least 1"),
                    (good, "is named twice"), (try library("int gone(void); gone();"), "undefined symbol: gone"),
                    (
                        try library(#"sqlite3_create_collation(db, "binary", SQLITE_UTF8, 0, same);"#),
                        "collation binary"
                    ),
                    (try library("if (\(write)) return SQLITE_ERROR;"), "it changes the database when it loads"),
                    (try library(write + ";"), "it changes the database when it loads"),
                    (
                        try library(#"sqlite3_exec(db, "PRAGMA foreign_keys = 0", 0, 0, 0);"#),
                        "runs PRAGMA foreign_keys"
                    ),
                ] {
                    let result = try await self.tool(
                        "node", "--address", "127.0.0.1:0", "--data-dir", folder + "/data", "--extension", path,
                        "--extension", good)
                    #expect(result.status != 0 && result.errors.contains(message), "\(result.errors)")
                }
            }
        }
    }
#endif
