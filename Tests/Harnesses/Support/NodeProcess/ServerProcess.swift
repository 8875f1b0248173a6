public import Foundation

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// A server in a separate process. The server must print its first line when it is ready, and the line must end with
/// `address=HOST:PORT`.
public final class ServerProcess {
    private let process = Process()
    /// The port on 127.0.0.1 on which the server listens.
    public let port: Int

    /// The server exited before it was ready, or its first line does not end with an address.
    public struct NotReady: Error { public var line: String }

    /// Starts a server and waits until it is ready.
    ///
    /// - Parameter errors: The file for the server's standard error, or `nil` to use this program's standard error.
    public init(_ executable: URL, _ arguments: [String], errors: URL? = nil) throws {
        let output = Pipe()
        self.process.executableURL = executable
        self.process.arguments = arguments
        self.process.standardOutput = output
        if let errors {
            let descriptor = open(errors.path(percentEncoded: false), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0o600)
            guard descriptor >= 0 else { throw CocoaError(.fileWriteUnknown) }
            let file = FileHandle(fileDescriptor: descriptor, closeOnDealloc: true)
            self.process.standardError = file
        }
        try self.process.run()
        var line = ""
        while !line.hasSuffix("\n"), let byte = try output.fileHandleForReading.read(upToCount: 1), !byte.isEmpty {
            line += String(decoding: byte, as: UTF8.self)
        }
        guard let colon = line.lastIndex(of: ":"),
            let port = Int(line[line.index(after: colon)...].trimmingCharacters(in: .whitespacesAndNewlines))
        else {
            self.process.terminate()
            throw NotReady(line: line)
        }
        self.port = port
    }

    /// Starts a node with a data directory and waits until it is ready.
    public static func node(on directory: URL, _ arguments: [String] = []) throws -> ServerProcess {
        try ServerProcess(Self.binaries.appending(path: "dqlite"), Self.nodeArguments(on: directory) + arguments)
    }

    /// Returns the arguments that start the first node of a cluster on a free port.
    public static func nodeArguments(on directory: URL) -> [String] {
        ["node", "--id", "1", "--address", "127.0.0.1:0", "--data-dir", directory.path(percentEncoded: false)]
    }

    /// The directory that contains this program and the other programs of the same build.
    public static var binaries: URL { URL(filePath: CommandLine.arguments[0]).deletingLastPathComponent() }

    /// The process ID.
    public var id: pid_t { self.process.processIdentifier }

    /// Whether the process is still running.
    public var isRunning: Bool { self.process.isRunning }

    /// Asks the server to stop, and waits until it has exited. Calling this again has no effect.
    ///
    /// - Returns: The exit status.
    @discardableResult
    public func stop() -> Int32 {
        if self.process.isRunning { self.process.terminate() }
        self.process.waitUntilExit()
        return self.process.terminationStatus
    }

    /// Kills the process with SIGKILL and waits until it has exited. If it has already exited, this has no effect.
    public func kill() {
        guard self.process.isRunning else { return }
        _ = systemKill(self.id, SIGKILL)
        self.process.waitUntilExit()
    }
}

private let systemKill: @Sendable (pid_t, CInt) -> CInt = { kill($0, $1) }
