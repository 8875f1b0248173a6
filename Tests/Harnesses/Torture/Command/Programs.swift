import Foundation
import NodeProcess

/// A folder with the programs `dqlite` and `torture` of one version.
struct Programs: Hashable, Sendable {
    /// The result of a command.
    struct Exit: CustomStringConvertible {
        /// The exit code, or `nil` if the command crashed or took too long.
        var code: CInt?
        /// Standard output and standard error.
        var output: String

        var description: String {
            "\(self.code.map { "exit code \($0)" } ?? "crash or timeout"); the output:\n\(self.output)"
        }
    }

    /// The programs that were built together with this one.
    static let current = Programs(folder: ChildProcess.binaries)

    let folder: URL

    var dqlite: String { self.folder.appending(path: "dqlite").path(percentEncoded: false) }
    var torture: String { self.folder.appending(path: "torture").path(percentEncoded: false) }

    /// Runs `dqlite` until it exits. Kills it after a minute, or if the task is canceled or `isDone` returns `true`.
    func run(_ arguments: [String], until isDone: () async -> Bool = { false }) async throws -> Exit {
        let process = try ChildProcess([self.dqlite] + arguments)
        let deadline = ContinuousClock.now + .seconds(60)
        while await process.waitForExit(timeout: .milliseconds(100)) == nil {
            if await isDone() || ContinuousClock.now > deadline || Task.isCancelled { process.kill() }
        }
        return Exit(
            code: process.status.flatMap { $0 & 0x7f == 0 ? $0 >> 8 & 0xff : nil },
            output: process.errors + process.output)
    }
}
