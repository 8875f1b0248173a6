import NodeProcess
import Synchronization
import TortureChecks

/// A client of the set workload that runs `dqlite sql` for each operation.
final class CommandLineClient: Sendable {
    /// A command failed. It may have committed its write.
    struct Failure: Error {}

    private let number: Int
    private let programs: Programs
    private let members: String
    private let workload: SetWorkload
    private let state = Mutex((lastSuccess: Duration.zero, lastFailure: "none"))

    init(number: Int, programs: Programs, members: String, workload: SetWorkload) {
        self.number = number
        self.programs = programs
        self.members = members
        self.workload = workload
    }

    /// The time at which the last successful pair of a write and a read began.
    var lastSuccess: Duration { self.state.withLock { $0.lastSuccess } }
    var lastFailure: String { self.state.withLock { $0.lastFailure } }

    /// Adds a value and reads its set, until the run is over.
    func run() async {
        let recorder = self.workload.recorder
        while !recorder.run.isOver {
            let began = recorder.run.clock.now
            let (set, value) = (self.workload.current, recorder.run.nextNumber())
            var isAdded = false
            await recorder.perform(client: self.number, isWrite: true, .add(set: set, value: value)) {
                _ = try await self.sql("INSERT INTO member VALUES (\(set), \(value), NULL)")
                isAdded = true
                return .add(set: set, value: value)
            }
            await recorder.perform(client: self.number, isWrite: false, .read(set: set, nil)) {
                let output = try await self.sql("SELECT value FROM member WHERE number = \(set)")
                // The first line is the name of the column. The output can also contain log messages.
                let values = output.split(separator: "\n").compactMap { Int($0) }
                if isAdded { self.state.withLock { $0.lastSuccess = began } }
                return .read(set: set, values)
            }
            await pause(.milliseconds(100))
        }
    }

    private func sql(_ statement: String) async throws -> String {
        let exit = try await self.programs.run(["sql", "--members", self.members, self.workload.database, statement])
        if exit.code == 0 { return exit.output }
        self.state.withLock { $0.lastFailure = exit.description }
        throw Failure()
    }
}
