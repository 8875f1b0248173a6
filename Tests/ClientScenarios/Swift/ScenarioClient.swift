import DqliteClient
import Foundation
import Logging

/// Runs the calls of the scenarios with `DqliteClient`. clients.py describes the input and the output.
@main struct ScenarioClient {
    static func main() async throws {
        let seeds: [DqliteAddress] = CommandLine.arguments[1].split(separator: ",").compactMap {
            DqliteAddress(String($0))
        }
        let configuration = DqliteClientConfiguration(seeds: seeds, database: CommandLine.arguments[2])
        let logger = Logger(label: "scenario") { StreamLogHandler.standardError(label: $0) }
        let (lines, input) = AsyncStream.makeStream(of: String.self)
        Thread.detachNewThread {
            while let line = readLine() { input.yield(line) }
            input.finish()
        }
        try await DqliteClient.withClient(configuration: configuration, logger: logger) { client in
            var calls: [Task<Void, Never>] = []
            for await line in lines {
                if line == "cancel" {
                    for call in calls { call.cancel() }
                } else {
                    calls.append(Task { await Self.answer(line, with: client) })
                }
            }
            for call in calls { await call.value }
        }
    }

    private static func answer(_ line: String, with client: DqliteClient) async {
        let words: [String] = line.split(separator: " ", maxSplits: 2).map { String($0) }
        var answer: String
        do {
            let timeout: Duration = .milliseconds(Int(words[1]) ?? 0)
            answer = "ok - \(try await Self.run(words[0], DqliteQuery(unsafeSQL: words[2]), timeout, client))"
        } catch let error as DqliteError {
            let outcome: String = error.outcome == .notCommitted ? "not-committed" : "\(error.outcome)"
            answer = "\(Self.result(of: error)) \(outcome) \(error)"
        } catch {
            answer = "error - \(error)"
        }
        FileHandle.standardOutput.write(Data((answer + "\n").utf8))
    }

    private static func run(
        _ verb: String, _ query: DqliteQuery, _ timeout: Duration, _ client: DqliteClient
    ) async throws -> String {
        let options = DqliteCallOptions(timeout: timeout)
        switch verb {
        case "execute": return "\(try await client.execute(query, options: options).changes)"
        case "query": return try await client.value(query, as: String.self, options: options)
        default:
            return try await client.write(repeatable: true, timeout: timeout) {
                try await $0.value(query, as: String.self)
            }
        }
    }

    private static func result(of error: DqliteError) -> String {
        if error.isOverload { return "overload" }
        if error.isBusy { return "busy" }
        switch error.code {
        case .deadlineExceeded: return "timeout"
        case .cancelled: return "canceled"
        case .noLeader: return "no-leader"
        default: return "error"
        }
    }
}
