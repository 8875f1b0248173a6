import DqliteClient
import Foundation
import NodeProcess
import UntidyPrograms

/// Untidy programs, on remote clients and in the nodes' processes.
extension SimulatedRun {
    /// Runs until the task is canceled.
    func runRemotePrograms(seed: UInt64) async throws {
        try await withThrowingDiscardingTaskGroup { group in
            let instances = [DqliteConnectionConfiguration.Encoding.protobuf, .dqlite].map { encoding in
                let client = ProgramClient.remoteClient(encoding)
                group.addTask { await client.run() }
                return Instance("a client with the \(encoding) encoding", client, encoding: encoding)
            }
            try await ProgramClient(instances, journal: self.files.journal, run: self.run)
                .run(seed: seed, isWorkload: self.cluster.plan.loads.contains(.programs))
        }
    }

    /// Requires that every kind of call succeeds in every process. Call this when the cluster is whole. The processes
    /// take turns, so that no error has a cause.
    func examinePrograms() async throws {
        let nodes = await self.cluster.machines.sorted { $0.key < $1.key }.filter { $1.isWanted && $1.hasClients }
        let processes = ([self.files.journal] + nodes.map { $1.journals.last! }).map(ProgramClient.Files.init)
        await self.require("the programs of a process do not end") {
            for files in processes where access(files.idle, F_OK) != 0 { throw HarnessFailure(files.journal) }
        }
        for files in processes {
            self.cluster.trace("the programs of \(files.journal) are examined")
            try Data().write(to: URL(filePath: files.examination))
            await self.require("the calls of a process do not succeed after the faults") {
                let isOver = access(files.examination, F_OK) != 0
                try self.judgeFindings(in: files)
                guard isOver else { throw HarnessFailure(files.journal) }
            }
            await self.cluster.count(.examinedProcess)
        }
        try await self.judgeFindings()
    }

    /// Requires a cause for each finding of all processes so far.
    func judgeFindings() async throws {
        for journal in await self.journals + [self.files.journal] {
            try self.judgeFindings(in: ProgramClient.Files(journal: journal))
        }
    }

    private func judgeFindings(in files: ProgramClient.Files) throws {
        // A process can be killed before it has created its journals.
        guard FileManager.default.fileExists(atPath: files.findings) else { return }
        for entry in try Journal.entries(ProgramClient.Entry.self, path: files.findings) {
            self.run.requireCause(for: entry.finding, at: entry.time)
        }
    }
}
