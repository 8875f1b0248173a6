import DqliteEngine
import DqliteLog
import DqliteProtocol
import DqliteRaft
import Synchronization

/// Reads all files of a running node, to find damage in parts that nothing else reads (rule 44).
final class FileScan: Sendable {
    /// The number of bytes that a step of a scan reads.
    private static let scanStep = 1 << 20

    private let member: Membership
    private let data: LocalData
    /// Whether a client has asked for a scan, and is waiting for the result.
    private let isRequested = Atomic<Bool>(false)

    init(_ member: Membership, _ data: LocalData) {
        self.member = member
        self.data = data
    }

    /// Scans without pauses, for a client.
    func scanNow() async throws(EngineError) {
        guard !self.isRequested.exchange(true, ordering: .acquiring) else {
            throw .busy("the node is already verifying its files; try again later")
        }
        defer { self.isRequested.store(false, ordering: .releasing) }
        guard (try? await self.scan(pause: .zero)) != nil else { throw .isStopping }
    }

    /// Scans at up to 8 MiB per second, and rests for nine times as long as a pass has taken, but at least for a
    /// minute. Runs until the task is canceled.
    func scanSlowly() async throws {
        while true {
            let duration = try await ContinuousClock().measure { try await self.scan(pause: .milliseconds(125)) }
            try await Task.sleep(for: max(.seconds(60), duration * 9))
            if let damage = self.member.state.current.damage { self.member.logger.log(damage) }
        }
    }

    /// Verifies all pages and records once.
    ///
    /// - Parameter pause: The time to wait for each MiB.
    private func scan(pause: Duration) async throws {
        var position = Engine.Scan()
        while let engine = self.data.engines.engine {
            let before = position
            position = try await blocking { engine.advanced(before, pages: Self.scanStep / 4096) }
            if position.isComplete { break }
            // Opening a small file costs more than reading it.
            try await Task.sleep(for: pause * max(128, position.pagesRead - before.pagesRead) / (Self.scanStep / 4096))
        }
        do {
            guard try await blocking({ try self.data.directory.identity() }) != nil else {
                throw DqliteNodeError.damage(.dataDirectory, "\(self.data.directory.identityPath) is missing")
            }
            // A single node continues, because only its memory may still have all the data. So does one that can still
            // store entries, because the others may need its vote (rule 46).
            let isAlone: Bool = !self.member.driver.hasOtherVoters
            let stops = { @Sendable (isOld: Bool) in !isAlone && !isOld }
            while try await !blocking({ try self.data.log.scan(maximumSize: Self.scanStep, stops: stops) }) {
                try await Task.sleep(for: pause)
            }
        } catch {
            try Task.checkCancellation()
            if let problem = DqliteNodeError(.engine, self.data.directory.log, error).damage {
                self.member.found(Damage(problem: problem))
            }
        }
    }
}
