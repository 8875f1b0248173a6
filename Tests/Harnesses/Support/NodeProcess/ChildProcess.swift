import Foundation
import Synchronization

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// A process that this program has started. Its output goes to files, and waiting for it only sleeps. Unlike
/// Foundation's `Process`, it therefore works in simulated time too.
package final class ChildProcess: Sendable {
    /// The result of a command.
    package struct Ended: Equatable, Sendable {
        /// The exit code, or 128 plus the signal that has ended it.
        package var status: CInt
        package var output: String
        package var errors: String

        package init(status: CInt = 0, output: String = "", errors: String = "") {
            (self.status, self.output, self.errors) = (status, output, errors)
        }
    }

    /// A file to which the process appends.
    private final class File: Sendable {
        let path: String
        private let start: Int
        private let isTemporary: Bool

        init(_ path: String?) {
            self.path = path ?? FileManager.default.temporaryDirectory.path + "/output-\(UUID())"
            var status = stat()
            (self.start, self.isTemporary) = (stat(self.path, &status) == 0 ? Int(status.st_size) : 0, path == nil)
        }

        deinit { if self.isTemporary { unlink(self.path) } }

        var text: String {
            String(
                decoding: (FileManager.default.contents(atPath: self.path) ?? Data()).dropFirst(self.start),
                as: UTF8.self)
        }
    }

    package let id: CInt
    /// The name of the process in errors.
    let name: String
    private let files: (output: File, errors: File)
    private let exit = Mutex<CInt?>(nil)

    /// - Parameters:
    ///   - command: The path of a program, and its arguments.
    ///   - output: The file for standard output, or `nil` for a temporary one.
    ///   - errors: The file for standard error, or `nil` for a temporary one.
    ///   - environment: All variables, or `nil` for those of this process.
    package init(
        _ command: [String], named name: String? = nil, input: String = "/dev/null", output: String? = nil,
        errors: String? = nil, environment: [String: String]? = nil
    ) throws {
        let files = (output: File(output), errors: File(errors))
        (self.files, self.name) = (files, name ?? command.joined(separator: " "))
        self.id = try spawnProcess(command[0], Array(command.dropFirst()), environment: environment) { actions in
            posix_spawn_file_actions_addopen(&actions, 0, input, O_RDONLY, 0)
            posix_spawn_file_actions_addopen(&actions, 1, files.output.path, O_WRONLY | O_CREAT | O_APPEND, 0o644)
            posix_spawn_file_actions_addopen(&actions, 2, files.errors.path, O_WRONLY | O_CREAT | O_APPEND, 0o644)
            closeInheritedDescriptors(&actions)
        }
    }

    /// Starts a process that appends all its output to one file.
    package convenience init(_ command: [String], named name: String? = nil, log: String) throws {
        try self.init(command, named: name, output: log, errors: log)
    }

    /// The text that this process has printed so far.
    package var output: String { self.files.output.text }
    package var errors: String { self.files.errors.text }

    package var isRunning: Bool { self.status == nil }

    /// The status from `waitpid`, or `nil` if the process is still running.
    package var status: CInt? {
        self.exit.withLock { exit in
            if exit == nil {
                var status: CInt = 0
                if waitpid(self.id, &status, WNOHANG) == self.id { exit = status }
            }
            return exit
        }
    }

    /// Sends a signal to the process, unless it has exited.
    package func signal(_ number: CInt) {
        // The system does not reuse the process ID before `waitpid` has returned the status.
        self.exit.withLock { exit in
            if exit == nil { _ = systemKill(self.id, number) }
        }
    }

    /// Waits until the process has exited.
    ///
    /// - Returns: The status from `waitpid`, or `nil` after the timeout.
    package func waitForExit(timeout: Duration) async -> CInt? {
        let deadline = ContinuousClock.now + timeout
        while true {
            if let status = self.status { return status }
            if ContinuousClock.now > deadline { return nil }
            await pause(.milliseconds(5))
        }
    }

    /// Waits until the process has exited, and kills it if the task is canceled.
    @discardableResult
    package func end() async -> Ended {
        while self.isRunning, !Task.isCancelled { await pause(.milliseconds(2)) }
        self.signal(SIGKILL)
        return self.blockUntilEnd()
    }

    /// Waits without a task until the process has exited.
    package func blockUntilEnd() -> Ended {
        while self.isRunning { usleep(1000) }
        return Ended(status: shellStatus(self.status!), output: self.output, errors: self.errors)
    }

    /// Kills the process with SIGKILL, and waits for the moment that this takes.
    package func kill() {
        self.signal(SIGKILL)
        while self.isRunning { usleep(200) }
    }
}

/// Converts a status from `waitpid` to that of a shell.
package func shellStatus(_ status: CInt) -> CInt { status & 0x7f == 0 ? status >> 8 : 128 + status & 0x7f }

private let systemKill: @Sendable (pid_t, CInt) -> CInt = { kill($0, $1) }

/// Returns a description of a status from `waitpid`.
package func exitDescription(_ status: CInt) -> String {
    let signal = status & 0x7f
    return signal == 0 ? "exit code \(status >> 8 & 0xff)" : "signal \(signal)"
}

/// Sleeps for a duration, or until the task is canceled. In a canceled task, a short pause still takes a millisecond,
/// so that polling loops do not use a whole CPU.
package func pause(_ duration: Duration) async {
    let deadline = ContinuousClock.now + duration
    do {
        try await Task.sleep(until: deadline)
    } catch {
        if duration < .milliseconds(100) { usleep(1000) }
    }
}
