import DqliteEngine
import DqliteLog
import DqliteProtocol
import DqliteRaft

/// Reads all files of a running node, to find damage in parts that nothing else reads (rule 44).
extension Member {
    /// The number of bytes that a step of a scan reads.
    private static let scanStep = 1 << 20

    /// Scans at up to 8 MiB per second, and rests for nine times as long as a pass has taken, but at least for a
    /// minute. Runs until the task is canceled.
    func scanSlowly() async throws {
        while true {
            let duration = try await ContinuousClock().measure { try await self.scan(pause: .milliseconds(125)) }
            try await Task.sleep(for: max(.seconds(60), duration * 9))
            if let damage = self.state.current.damage { self.logger.log(damage) }
        }
    }

    /// Verifies all pages and records once.
    ///
    /// - Parameter pause: The time to wait for each MiB.
    func scan(pause: Duration) async throws {
        var position = Engine.Scan()
        while let engine = self.engines.engine {
            let before = position
            position = try await DqliteNode.blocking { engine.advanced(before, pages: Self.scanStep / 4096) }
            if position.isComplete { break }
            try await Task.sleep(for: pause * max(1, position.pagesRead - before.pagesRead) / (Self.scanStep / 4096))
        }
        do {
            guard try await DqliteNode.blocking({ try self.directory.identity() }) != nil else {
                throw DqliteNodeError.damage(.dataDirectory, "\(self.directory.identityPath) is missing")
            }
            // A single node continues, because only its memory may still have all the data. So does one that can still
            // store entries, because the others may need its vote (rule 46).
            let (isAlone, awaitsTurn) = (
                !self.driver.hasOtherVoters, self.driver.view.configuration.version >= .databaseRepairs
            )
            let stops = { @Sendable (isOld: Bool) in !isAlone && !(isOld && awaitsTurn) }
            while try await !DqliteNode.blocking({ try self.log.scan(maximumSize: Self.scanStep, stops: stops) }) {
                try await Task.sleep(for: pause)
            }
        } catch {
            try Task.checkCancellation()
            if let problem = DqliteNodeError(.engine, self.directory.log, error).damage {
                self.found(Damage(problem: problem))
            }
        }
    }

    /// Reports damage. If another node can take over, this node hands over and later replaces all its data.
    func found(_ damage: Damage) {
        self.record(damage)
        self.driver.append(.damaged)
    }
}
