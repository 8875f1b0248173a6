import Foundation
import Synchronization

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// A process that this program has started. Waiting for its exit does not block a thread.
package final class ChildProcess: Sendable {
    package let id: CInt
    private let exit = Mutex<CInt?>(nil)

    /// - Parameter output: The file to which the process's output is appended.
    package init(_ executable: String, _ arguments: [String], output: String) throws {
        self.id = try spawnProcess(executable, arguments) { actions in
            posix_spawn_file_actions_addopen(&actions, 0, "/dev/null", O_RDONLY, 0)
            posix_spawn_file_actions_addopen(&actions, 1, output, O_WRONLY | O_CREAT | O_APPEND, 0o644)
            posix_spawn_file_actions_adddup2(&actions, 1, 2)
            // Close inherited descriptors, because a connection stays open as long as any process has its descriptor.
            // The proxies use up to about 1,500.
            for descriptor in 3..<min(getdtablesize(), 8192) { posix_spawn_file_actions_addclose(&actions, descriptor) }
        }
    }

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

    /// Kills the process with SIGKILL and waits until it has exited.
    package func kill() async {
        self.signal(SIGKILL)
        _ = await self.waitForExit(timeout: .seconds(60))
    }
}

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
