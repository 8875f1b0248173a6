import Logging
import NIOCore
import Synchronization

/// Logs at regular intervals what migrations are doing.
final class MigrationProgress: Sendable {
    private struct State {
        var message: Logger.Message = ""
        var name: String?
        var hasLogged = false
        var task: RepeatedTask?
    }

    private let state = Mutex(State())

    init(of database: String, on eventLoop: any EventLoop, logger: Logger) {
        self.wait()
        let start = eventLoop.now
        let task = eventLoop.scheduleRepeatedTask(initialDelay: .seconds(5), delay: .seconds(5)) { _ in
            let (message, name) = self.state.withLock { state in
                state.hasLogged = true
                return (state.message, state.name)
            }
            var metadata: Logger.Metadata = ["seconds": "\((eventLoop.now - start).nanoseconds / 1_000_000_000)"]
            metadata["dqlite.database"] = "\(database)"
            metadata["name"] = name.map { "\($0)" }
            logger.notice(message, metadata: metadata)
        }
        self.state.withLock { $0.task = task }
    }

    var hasLogged: Bool { self.state.withLock { $0.hasLogged } }

    /// The migration that runs or commits, or `nil` during a wait.
    var name: String? { self.state.withLock { $0.name } }

    func wait() { self.begin(nil, "Waiting for a leader, or for another program that migrates the database") }

    func begin(_ name: String?, _ message: Logger.Message) {
        self.state.withLock {
            $0.name = name
            $0.message = message
        }
    }

    func end() { self.state.withLock { $0.task.take() }?.cancel() }
}
