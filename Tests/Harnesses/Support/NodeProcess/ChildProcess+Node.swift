package import Foundation

/// The launcher of nodes, and of other servers that print a line with `READY`.
extension ChildProcess {
    /// The directory that contains this program and the other programs of the same build.
    package static var binaries: URL { URL(filePath: CommandLine.arguments[0]).deletingLastPathComponent() }

    /// Returns the path of a program of the same build.
    package static func program(_ name: String) -> String { Self.binaries.path(percentEncoded: false) + name }

    /// Returns the arguments that start a node.
    ///
    /// - Parameter port: The port on 127.0.0.1, or 0 for a free one.
    /// - Parameter members: The ports of the nodes that form the cluster. Without them, the node forms one alone.
    package static func nodeArguments(id: Int = 1, port: Int = 0, members: [Int] = [], in directory: String) -> [String]
    {
        ["node", "--id", "\(id)", "--address", "127.0.0.1:\(port)", "--data-dir", directory]
            + (members.isEmpty ? [] : ["--members", members.map { "127.0.0.1:\($0)" }.joined(separator: ",")])
    }

    /// Starts a node of the same build that forms a cluster alone, and waits until it is ready.
    package static func node(on directory: URL) async throws -> ChildProcess {
        let arguments = Self.nodeArguments(in: directory.path(percentEncoded: false))
        return try await ChildProcess([Self.program("dqlite")] + arguments).ready()
    }

    /// The line with which the server has said that it is ready.
    package var readyLine: String? {
        self.output.split(separator: "\n", omittingEmptySubsequences: false).dropLast()
            .first { $0.hasPrefix("READY ") }.map(String.init)
    }

    /// The port that a ready server has printed.
    package var port: Int { self.readyLine?.split(separator: ":").last.flatMap { Int($0) } ?? 0 }

    /// Waits until the server is ready. Kills it and throws if it is not within 90 seconds, or has ended.
    @discardableResult
    package func ready() async throws(HarnessFailure) -> ChildProcess {
        let deadline = ContinuousClock.now + .seconds(90)
        while true {
            let status = self.status
            if self.readyLine != nil { return self }
            if let status { throw self.failure("did not start (\(exitDescription(status)))") }
            guard ContinuousClock.now < deadline else {
                self.kill()
                throw self.failure("was not ready after 90 s", isTimeout: true)
            }
            await pause(.milliseconds(10))
        }
    }

    /// Asks the server to stop, and waits until it has. Throws unless it ends in time and without an error.
    package func stop(within limit: Duration = .seconds(60)) async throws(HarnessFailure) {
        self.signal(SIGTERM)
        guard let status = await self.waitForExit(timeout: limit) else {
            self.kill()
            throw self.failure("did not end within \(limit) after SIGTERM", isTimeout: true)
        }
        guard status == 0 else { throw self.failure("did not stop cleanly (\(exitDescription(status)))") }
    }

    /// Returns an error with the last lines of the log, or with the stack trace of a crash.
    package func failure(_ what: String, isTimeout: Bool = false) -> HarnessFailure {
        let lines = self.errors.split(separator: "\n")
        let last = lines.lastIndex { $0.hasSuffix(" crashed:") }.map { lines[$0...].prefix(8) } ?? lines.suffix(10)
        return HarnessFailure(
            "\(self.name) \(what); its last output:\n\(last.joined(separator: "\n"))", isTimeout: isTimeout)
    }
}
