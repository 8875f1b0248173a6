import DqliteClient
import Foundation
import Logging
import NodeProcess

/// Runs a remote ``ReadClient``, and collects the journals of those in the nodes' processes.
struct ReadScenario: Sendable {
    private static let remoteName = "remote client"

    private let nodes: [TortureNode]
    private let configuration: DqliteClientConfiguration
    private let logger: Logger
    private let files: ReadFiles
    private let run: RunState

    /// The clients that were running after the last write, and the state that their observers must have reached.
    struct End {
        var running: [ReadFiles]
        var version: Int
        var time: Duration
    }

    init(nodes: [TortureNode], configuration: DqliteClientConfiguration, directory: URL, run: RunState, logger: Logger)
    {
        self.nodes = nodes
        self.configuration = configuration
        self.logger = logger
        self.files = ReadFiles(journal: directory.appending(path: "remote.").path(percentEncoded: false))
        self.run = run
    }

    /// Runs the remote client until the task is canceled.
    func runRemoteClient(seed: UInt64) async throws {
        let count = self.nodes.count
        try await DqliteClient.withClient(configuration: self.configuration, logger: self.logger) { client in
            try await ReadClient(client, copy: count, nodes: count, files: self.files, run: self.run).run(seed: seed)
        }
    }

    /// Waits until every copy has read and observed, so that an early fault cannot leave a copy unchecked.
    func waitForCopies() async {
        var waiting = await self.running
        await self.wait {
            waiting.removeAll { files in
                Journal.lastEntry(ReadEvent.self, path: files.calls)?.isLocalRead == true
                    && Journal.lastEntry(ReadEvent.self, path: files.results)?.isResult == true
            }
            return waiting.isEmpty
        }
    }

    /// Stops the writes of all processes, and waits until all observers have the final version.
    func endWrites() async throws -> End {
        try Data().write(to: URL(filePath: self.files.endOfWrites))
        let running = await self.running
        var version = 0
        // Use a new client, whose reads cannot help the remote observer.
        try await DqliteClient.withClient(configuration: self.configuration, logger: self.logger) { client in
            try await self.wait {
                // A write that was in flight can still be committed.
                let previous = version
                version = try await client.value(
                    ReadClient.version, as: Int.self, options: .init(timeout: .seconds(60)))
                return version == previous
                    && running.allSatisfy { Journal.lastEntry(ReadEvent.self, path: $0.results)?.version == version }
            }
        }
        return End(running: running, version: version, time: self.run.clock.now)
    }

    /// Reads the journals of all copies.
    func checker(_ end: End) async throws -> ReadChecker {
        var journals = [(Self.remoteName, self.files)]
        for node in self.nodes { journals += await node.journals.map { (node.name, ReadFiles(journal: $0)) } }
        let processes = try journals.map { copy, files in
            // A process can be killed before it has created its journals.
            let paths = [files.calls, files.results].filter { FileManager.default.fileExists(atPath: $0) }
            return ReadChecker.Process(
                copy: copy, events: try paths.flatMap { try Journal.entries(ReadEvent.self, path: $0) },
                isLast: end.running.contains(files))
        }
        return ReadChecker(
            copies: self.nodes.map(\.name) + [Self.remoteName], processes: processes, final: (end.version, end.time))
    }

    private var running: [ReadFiles] {
        get async {
            var files = [self.files]
            for node in self.nodes {
                if let journal = await node.currentJournal { files.append(ReadFiles(journal: journal)) }
            }
            return files
        }
    }

    /// Waits for at most a minute. If that is not enough, ``ReadChecker`` reports what is missing.
    private func wait(until isReached: () async throws -> Bool) async rethrows {
        let deadline = ContinuousClock.now + .seconds(60)
        while try await !isReached(), ContinuousClock.now < deadline, !Task.isCancelled {
            await pause(.milliseconds(200))
        }
    }
}
