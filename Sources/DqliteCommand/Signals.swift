import ArgumentParser
import UnixSignals

/// Runs `body`, and cancels it on SIGINT or SIGTERM, so that it can remove its files.
///
/// - Throws: The error of `body`. After a signal, the exit status that a shell reports for that signal.
func cancelingOnSignals(_ body: @escaping @Sendable () async throws -> Void) async throws {
    let signals = await UnixSignalsSequence(trapping: .sigint, .sigterm)
    try await withThrowingTaskGroup(of: UnixSignal?.self) { group in
        group.addTask {
            try await body()
            return nil
        }
        group.addTask { await signals.first { _ in true } }
        let signal = try await group.next() ?? nil
        group.cancelAll()
        // If the work was complete before it noticed the signal, the command has succeeded.
        if let signal, case .failure = await group.nextResult() { throw ExitCode(128 + signal.rawValue) }
    }
}
