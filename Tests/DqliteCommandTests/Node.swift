import CDqliteSQLite
import Foundation
import NodeProcess
import TestSupport
import Testing

/// A node in its own process, against which tests run `dqlite sql`.
struct Node {
    typealias Ended = ChildProcess.Ended

    static let program = BuiltProgram.url("dqlite").path(percentEncoded: false)

    let folder: String
    let address: String

    static func with(_ options: [String] = [], _ body: (Node) async throws -> Void) async throws {
        let folder = FileManager.default.temporaryDirectory.appending(path: "dqlite-sql-\(UUID())")
        try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(at: folder) }
        let server = try ChildProcess([self.program] + ChildProcess.nodeArguments(in: folder.path + "/node") + options)
        defer { server.kill() }
        try await server.ready()
        try await body(Node(folder: folder.path, address: "127.0.0.1:\(server.port)"))
    }

    /// The command, without its optional arguments.
    func command(_ database: String = "shop") -> [String] {
        [Self.program, "sql", "--members", self.address, database]
    }

    func sql(_ arguments: String..., in database: String = "shop", input: some Sequence<UInt8> = [UInt8]())
        async throws -> Ended
    {
        try await self.run(self.command(database) + arguments, input: input)
    }

    /// Writes a file, and returns its path.
    func file(_ name: String, _ text: String, encoding: String.Encoding = .utf8) throws -> String {
        try #require(text.data(using: encoding)).write(to: URL(filePath: self.folder + "/" + name))
        return self.folder + "/" + name
    }

    /// Runs the command with Bash, which receives it as `"$@"`.
    func bash(_ script: String) async throws -> Ended {
        try await self.run(["/bin/bash", "-c", script, "bash"] + self.command())
    }

    func run(_ command: [String], input: some Sequence<UInt8> = [UInt8]()) async throws -> Ended {
        try Data(input).write(to: URL(filePath: self.folder + "/input"))
        return try await ChildProcess(command, input: self.folder + "/input").end()
    }
}

/// Runs a script in plain SQLite, and returns the first column of its last row.
func plainSQLite(_ script: String) throws -> String {
    var database: OpaquePointer?
    try #require(sqlite3_open(":memory:", &database) == SQLITE_OK)
    defer { sqlite3_close(database) }
    var last = ""
    let code = withUnsafeMutablePointer(to: &last) { last in
        sqlite3_exec(
            database, script,
            { last, _, values, _ in
                last?.assumingMemoryBound(to: String.self).pointee = values?[0].map { String(cString: $0) } ?? "NULL"
                return 0
            }, last, nil)
    }
    try #require(code == SQLITE_OK, "\(String(cString: sqlite3_errmsg(database)))")
    return last
}
