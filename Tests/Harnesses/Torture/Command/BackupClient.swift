import NodeProcess
import TestSupport
import TortureChecks

/// Saves backups of the set workload with `dqlite backup`. The rows in a backup count as reads.
struct BackupClient {
    let number: Int
    let members: String
    let workload: SetWorkload
    let file: String

    /// Saves a backup every few seconds, until the run is over.
    func run(seed: UInt64) async {
        var random = SeededRandom(seed: seed)
        while !self.workload.recorder.run.isOver {
            let current = self.workload.current
            _ = await self.save(reading: Set([current] + (0..<8).map { _ in random.below(current + 1) }))
            await pause(.seconds(2))
        }
    }

    /// Saves a last backup, which must succeed because the faults have ended.
    func finish() async {
        var failure: String?
        for _ in 0..<5 {
            failure = await self.save(reading: Set(0...self.workload.current))
            if failure == nil { return }
            await pause(.seconds(1))
        }
        self.workload.recorder.run.report(Violation(.node, "the last backup failed: \(failure ?? "")"))
    }

    /// Returns the reason why no backup was saved, or `nil` if there is one.
    private func save(reading sets: Set<Int>) async -> String? {
        let run = self.workload.recorder.run
        let began = run.clock.now
        let exit = try? await Programs.current.run(
            ["backup", "--members", self.members, self.workload.database, self.file])
        let ended = run.clock.now
        guard exit?.code == 0 else {
            // The command's own check must be the second line of defense.
            if let exit, exit.output.contains("has failed its check") {
                run.report(Violation(.divergence, "a node sent a damaged backup at \(began.text): \(exit.output)"))
            }
            return exit?.description ?? "the command does not start"
        }
        await onOwnThread {
            do {
                let check = try runSQLite("PRAGMA integrity_check", in: self.file)
                guard check == ["ok"] else { throw SQLiteFailure(description: "\(check.prefix(5))") }
                for set in sets {
                    let values = try runSQLite("SELECT value FROM member WHERE number = \(set)", in: self.file)
                    self.workload.recorder.record(
                        Operation(
                            client: self.number, began: began, ended: ended, outcome: .acknowledged,
                            action: .read(set: set, values.map { Int($0) ?? -1 })))
                }
            } catch {
                run.report(Violation(.divergence, "the backup from \(began.text) is damaged: \(error)"))
            }
        }
        run.countBackup()
        return nil
    }
}
