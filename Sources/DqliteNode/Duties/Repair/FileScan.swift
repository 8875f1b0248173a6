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
    /// The scan for which a client is waiting, or `nil` if there is none.
    private let requested = Mutex<RunningWork?>(nil)

    init(_ member: Membership, _ data: LocalData) {
        self.member = member
        self.data = data
    }

    var report: WorkReport? { self.requested.withLock { $0?.report } }

    /// Scans without pauses, for a client.
    func scanNow() async throws(EngineError) {
        let databases = try? await blocking { try self.data.engines.engine?.databaseReports(countsFreePages: false) }
        let total: Int = (databases ?? []).reduce(Int(self.data.log.status.size)) { $0 + Int(clamping: $1.fileSize) }
        let isFirst: Bool = self.requested.withLock { work in
            defer { work = work ?? RunningWork(.verification, total: total) }
            return work == nil
        }
        guard isFirst else { throw .busy("the node is already verifying its files; try again later") }
        defer { self.requested.withLock { $0 = nil } }
        let ended: Void? = try? await self.scan(pause: .zero) { size in self.requested.withLock { $0?.done += size } }
        guard ended != nil else { throw .isStopping }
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
    /// - Parameters:
    ///   - pause: The time to wait for each MiB.
    ///   - progress: Receives the number of bytes that each step has read.
    private func scan(pause: Duration, progress: (Int) -> Void = { _ in }) async throws {
        var position = Engine.Scan()
        while let engine = self.data.engines.engine {
            let before = position
            position = try await blocking { engine.advanced(before, pages: Self.scanStep / 4096) }
            progress((position.pagesRead - before.pagesRead) * 4096)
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
                progress(Self.scanStep)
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
