// The SQLite of macOS cannot load extensions.
#if os(Linux)
    import DqliteNode
    import DqliteTesting
    import Foundation
    import NodeProcess
    import TestSupport
    import Testing

    /// Extensions that the tests compile. `scripts/test-extension` uses a real one, with a module.
    @Suite(.blocking, .timeLimit(.minutes(2))) struct ExtensionTests {
        /// Compiles an extension with a function that multiplies by `factor`, and an unsafe one.
        private static func library(in folder: String, factor: Int, name: String = "scale", more: String = "") throws
            -> String
        {
            let path = "\(folder)/\(UUID()).so"
            let source = """
                #include <sqlite3ext.h>
                SQLITE_EXTENSION_INIT1
                static void scale(sqlite3_context *context, int count, sqlite3_value **values) {
                    sqlite3_result_int(context, \(factor) * sqlite3_value_int(values[0]));
                }
                int same(void *data, int a, const void *left, int b, const void *right) { return 0; }
                void needed(void *data, sqlite3 *db, int encoding, const char *name) {
                    sqlite3_create_collation(db, name, SQLITE_UTF8, 0, same);
                }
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

        @Test func unusableExtensionStopsTheNode() async throws {
            try await withTemporaryDirectoryAsync { folder in
                let good = try Self.library(in: folder, factor: 2)
                let collation = #"sqlite3_create_collation(db, "nocase", SQLITE_UTF8, 0, same);"#
                for (path, message) in [
                    (folder + "/missing.so", "No such file"), (folder, "not a regular file"),
                    (good + ".c", "cannot load the extension"), (good + "@0", "versions are at least 1"),
                    (good, "which the node already has"),
                    (try Self.library(in: folder, factor: 2, name: "lower"), "replaces the function lower"),
                    (try Self.library(in: folder, factor: 2, more: collation), "replaces the collation NOCASE"),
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
