import DqliteProtocol
import Foundation
import NodeProcess
import TestSupport
import TortureChecks

/// A client of the list workload in another language, whose deferred transactions read and then write (rule 97).
///
/// Its program gets the addresses of the nodes and the name of the database as arguments. It reads a ``Request`` from
/// each line of its input, and prints a ``Response`` as a line. Both are JSON.
struct DeferredClient {
    /// A transaction that reads lists, and then appends a value to one.
    private struct Request: Encodable {
        var reads: [Int]
        var list: Int
        var value: Int
        /// Whether another connection of the program commits a change of no list just before the write.
        var interposes: Bool
    }

    private struct Response: Decodable {
        var outcome: Outcome
        /// The values of the lists that were read.
        var lists: [[Int]]
        /// The extended result code of the error, or 0.
        var code: UInt64
    }

    let number: Int
    let program: URL
    let members: String
    let workload: ListWorkload
    /// The folder for the program's input and output.
    let directory: URL

    private var run: RunState { self.workload.recorder.run }
    private var name: String { "\(self.program.lastPathComponent) client \(self.number)" }

    /// Runs transactions until the run is over.
    func perform(seed: UInt64) async {
        do {
            try await self.converse(seed: seed)
        } catch {
            self.run.report(Violation(.node, "\(self.name): \(error)"))
        }
    }

    private func converse(seed: UInt64) async throws {
        let path = self.directory.appending(path: "client\(self.number)").path(percentEncoded: false)
        // With both directions, neither side waits for the other to open the pipe.
        guard mkfifo(path + ".in", 0o600) == 0, let input = FileHandle(forUpdatingAtPath: path + ".in") else {
            throw HarnessFailure("cannot create the pipe \(path).in")
        }
        try Data().write(to: URL(filePath: path + ".out"))
        let process = try ChildProcess(
            [self.program.path(percentEncoded: false), self.members, self.workload.database], input: path + ".in",
            output: path + ".out")
        defer { process.kill() }
        let output = try FileHandle(forReadingFrom: URL(filePath: path + ".out"))
        var random = SeededRandom(seed: seed &+ UInt64(self.number) &* 7919)
        var (survivors, conflicts) = (0, 0)
        while !self.run.isOver, !Task.isCancelled {
            let (request, began) = (self.request(&random), self.run.clock.now)
            try input.write(contentsOf: JSONEncoder().encode(request) + [UInt8(ascii: "\n")])
            let response = try await self.response(of: process, in: output)
            self.record(request, response, began: began)
            if response.outcome == .acknowledged, request.interposes { survivors += 1 }
            if response.code == FailureCode.busySnapshot { conflicts += 1 }
            try await self.run.rest(.milliseconds(random.below(8)))
        }
        printLine(
            "\(self.name): \(survivors) transactions survived a commit of its own, and \(conflicts) had a conflict")
        if survivors == 0 { throw HarnessFailure("no deferred transaction survived an unrelated commit") }
    }

    /// Without a complete check, an append to a list that was read could lose an update. An append to another list
    /// could be half of a write skew.
    private func request(_ random: inout SeededRandom) -> Request {
        let reads = (0...random.below(2)).map { _ in self.workload.list(&random) }
        return Request(
            reads: reads, list: random.once(in: 2) ? random.pick(reads) : self.workload.list(&random),
            value: self.run.nextNumber(), interposes: random.once(in: 2))
    }

    private func response(of process: ChildProcess, in output: FileHandle) async throws -> Response {
        let deadline = ContinuousClock.now + .seconds(120)
        var line = Data()
        while line.last != UInt8(ascii: "\n") {
            guard process.isRunning, ContinuousClock.now < deadline else {
                throw HarnessFailure("the program has ended, or does not respond: \(process.errors)")
            }
            try await Task.sleep(for: .milliseconds(2))
            line += try output.readToEnd() ?? Data()
        }
        return try JSONDecoder().decode(Response.self, from: line)
    }

    private func record(_ request: Request, _ response: Response, began: Duration) {
        let isDone = response.outcome == .acknowledged
        let reads = request.reads.enumerated().map { index, list in
            ListTransaction.Step.read(list: list, values: isDone ? response.lists[index] : nil)
        }
        self.workload.recorder.record(
            TortureChecks.Operation(
                client: self.number, began: began, ended: self.run.clock.now, outcome: response.outcome,
                action: ListTransaction(reads + [.append(list: request.list, value: request.value)])))
    }
}
