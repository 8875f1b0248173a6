import Foundation
import NodeProcess

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// The process of a member.
struct MemberProcess {
    let id: pid_t
    private let input: CInt

    struct Failure: Error, CustomStringConvertible { var description: String }

    /// - Parameters:
    ///   - log: The file to which the process appends its log.
    ///   - onEvent: Called on a separate thread with each event, and with `nil` after the last one.
    init(_ arguments: [String], log: String, onEvent: @escaping @Sendable (MemberEvent?) -> Void) throws {
        let (inputEnd, input) = try Self.pipe()
        let (output, outputEnd) = try Self.pipe()
        defer {
            close(inputEnd)
            close(outputEnd)
        }
        do {
            self.id = try spawnProcess(CommandLine.arguments[0], arguments) { actions in
                posix_spawn_file_actions_adddup2(&actions, inputEnd, 0)
                posix_spawn_file_actions_adddup2(&actions, outputEnd, 1)
                posix_spawn_file_actions_addopen(&actions, 2, log, O_WRONLY | O_CREAT | O_APPEND, 0o600)
            }
        } catch {
            close(input)
            close(output)
            throw error
        }
        self.input = input
        Thread.detachNewThread { Self.read(output, onEvent) }
    }

    func send(_ instruction: Instruction) {
        let line = Array((instruction.rawValue + "\n").utf8)
        // Ignore errors. If the process has exited, `onEvent` reports it.
        _ = write(self.input, line, line.count)
    }

    /// Kills the process with SIGKILL, so that it cannot shut down cleanly.
    func kill() {
        _ = systemKill(self.id, SIGKILL)
        var status: CInt = 0
        while waitpid(self.id, &status, 0) == -1, errno == EINTR {}
        close(self.input)
    }

    private static func pipe() throws -> (read: CInt, write: CInt) {
        var ends: [CInt] = [0, 0]
        guard systemPipe(&ends) == 0 else { throw Failure(description: String(cString: strerror(errno))) }
        // A child process that inherits an end would keep the pipe open.
        for end in ends { _ = fcntl(end, F_SETFD, FD_CLOEXEC) }
        return (ends[0], ends[1])
    }

    private static func read(_ descriptor: CInt, _ onEvent: (MemberEvent?) -> Void) {
        var rest: [UInt8] = []
        var buffer = [UInt8](repeating: 0, count: 64 << 10)
        while true {
            let count = systemRead(descriptor, &buffer, buffer.count)
            if count < 0, errno == EINTR { continue }
            guard count > 0 else { break }
            rest += buffer[..<count]
            while let end = rest.firstIndex(of: UInt8(ascii: "\n")) {
                if let event = MemberEvent(line: rest[..<end]) { onEvent(event) }
                rest.removeSubrange(...end)
            }
        }
        close(descriptor)
        onEvent(nil)
    }
}

private let systemKill: @Sendable (pid_t, CInt) -> CInt = { kill($0, $1) }
private let systemPipe: @Sendable (UnsafeMutablePointer<CInt>) -> CInt = { pipe($0) }
private let systemRead: @Sendable (CInt, UnsafeMutableRawPointer, Int) -> Int = { read($0, $1, $2) }

/// A free port. On Linux, it stays reserved until this program exits, so that the system does not assign it to a
/// connection while the node that listens on it is down.
struct ReservedPort {
    let number: Int

    init() throws {
        #if canImport(Glibc)
            let kind = CInt(SOCK_STREAM.rawValue) | CInt(SOCK_CLOEXEC.rawValue)
        #else
            let kind = SOCK_STREAM
        #endif
        let descriptor = socket(AF_INET, kind, 0)
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_addr.s_addr = inet_addr("127.0.0.1")
        var size = socklen_t(MemoryLayout<sockaddr_in>.size)
        let isBound = withUnsafeMutablePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { pointer in
                bind(descriptor, pointer, size) == 0 && getsockname(descriptor, pointer, &size) == 0
            }
        }
        guard isBound else {
            throw MemberProcess.Failure(description: "cannot reserve a port: \(String(cString: strerror(errno)))")
        }
        self.number = Int(UInt16(bigEndian: address.sin_port))
        #if os(Linux)
            // If the node's socket has this option too, Linux lets the node listen on the reserved port.
            var isShared: CInt = 1
            setsockopt(descriptor, SOL_SOCKET, SO_REUSEADDR, &isShared, socklen_t(MemoryLayout<CInt>.size))
        #else
            close(descriptor)
        #endif
    }
}
