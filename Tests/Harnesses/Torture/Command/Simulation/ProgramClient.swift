import Dqlite
import Foundation
import Logging
import NodeProcess
import TestSupport
import UntidyPrograms

/// Runs untidy programs in one process of a simulated run. Only the run knows its faults, so it judges the findings.
struct ProgramClient: Sendable {
    struct Entry: Codable {
        var time: Duration
        var finding: Finding
    }

    /// The files through which the run and the process talk.
    struct Files {
        /// The beginning of the paths of the process's journals.
        let journal: String

        var findings: String { self.journal + "findings" }
        /// The process creates this file when the programs that met the faults have ended.
        var idle: String { self.journal + "idle" }
        /// The run creates this file when the cluster is whole. The process removes it after its examination.
        var examination: String { self.journal + "examination" }
    }

    private let instances: [Instance]
    private let witness: DqliteClient
    private let files: Files
    private let journal: Journal
    private let run: RunState

    init(_ instances: [Instance], journal: String, run: RunState) throws {
        (self.instances, self.witness, self.run) = (instances, Self.remoteClient(.protobuf), run)
        self.files = Files(journal: journal)
        self.journal = try Journal(path: self.files.findings)
    }

    static func remoteClient(_ encoding: DqliteConnectionConfiguration.Encoding) -> DqliteClient {
        var configuration = DqliteClientConfiguration(
            seeds: SimulatedCluster.numbers.map(SimulatedCluster.address), database: Schema.database)
        configuration.connection.encoding = encoding
        return DqliteClient(configuration: configuration, logger: Logger(label: "") { _ in SwiftLogNoOpLogHandler() })
    }

    /// Runs until the task is canceled.
    ///
    /// - Parameter isWorkload: Whether random programs run too, during the faults and in each examination.
    func run(seed: UInt64, isWorkload: Bool) async {
        async let _ = self.witness.run()
        var random = SeededRandom(seed: seed)
        let meetsFaults = isWorkload && access(ReadFiles(journal: self.files.journal).endOfWrites, F_OK) != 0
        var checker = meetsFaults ? await self.makeChecker() : nil
        while checker != nil, !self.run.isOver, !Task.isCancelled {
            await checker?.check(Program(seed: random.next() >> 32), on: random.next())
            try? await self.run.rest(.milliseconds(random.below(1000 + 4 * self.run.pace)))
        }
        try? Data().write(to: URL(filePath: self.files.idle))
        while (try? await Task.sleep(for: .milliseconds(250))) != nil {
            guard self.isExamined else { continue }
            if checker == nil { checker = await self.makeChecker() }
            await checker?.checkEveryKindOfCall(attempts: 3)
            for _ in 0..<2 where isWorkload {
                await checker?.check(Program(seed: random.next() >> 32), on: random.next())
            }
            await checker?.auditAll()
            unlink(self.files.examination)
        }
    }

    private var isExamined: Bool { access(self.files.examination, F_OK) == 0 }

    /// Returns `nil` if the task is canceled before the database can be opened.
    private func makeChecker() async -> ProgramChecker? {
        repeat {
            do {
                let first = self.run.nextNumber() << 12
                return try await ProgramChecker(self.instances, witness: self.witness, firstID: first) { finding in
                    self.record(self.isExamined ? Finding("after the faults, \(finding)") : finding)
                }
            } catch {
                if Task.isCancelled { break }
                self.record(Finding("opening fails with \(String(reflecting: error))", causes: Cause.all(of: error)))
            }
        } while (try? await Task.sleep(for: .seconds(1))) != nil
        return nil
    }

    private func record(_ finding: Finding) { self.journal.append(Entry(time: self.run.clock.now, finding: finding)) }
}
