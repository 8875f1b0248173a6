import Foundation
import TestSupport
import TestTraits
import Testing
import TortureChecks

/// Runs generated SQL in several connections to one file in WAL mode, whose history must be right.
@Suite(.exclusive) struct SQLGeneratorTests {
    private struct Session {
        let connection: PlainConnection
        var generator: SQLGenerator
        var unit = SQLUnit(number: 0)
        var requests: [SQLRequest] = []
    }

    private func history(seed: UInt64) throws -> (units: [SQLUnit], journal: [Int]) {
        let folder = FileManager.default.temporaryDirectory.appending(path: "generated-sql-\(UUID().uuidString)")
        try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(at: folder) }
        let path = folder.appending(path: "test.db").path(percentEncoded: false)
        let observer = PlainConnection(path: path)
        observer.require("PRAGMA journal_mode = WAL; " + SQLGenerator.schema)
        var sessions = [90, 90, 4].enumerated().map { index, changes in
            let generator = SQLGenerator(
                seed: seed &* 3 &+ UInt64(index), changes: changes, hasSession: true, hasBatches: true)
            return Session(connection: PlainConnection(path: path), generator: generator)
        }
        for session in sessions { session.connection.require("PRAGMA synchronous = OFF") }
        var (random, units) = (SeededRandom(seed: seed), [SQLUnit]())
        for time in 1...1500 {
            let index = random.below(sessions.count)
            var session = sessions[index]
            defer { sessions[index] = session }
            if session.requests.isEmpty {
                let plan = session.generator.next()
                (session.unit, session.requests) = (SQLUnit(number: time, session: index), plan.requests)
                if case .closure(let isDeferred, let commits) = plan.form {
                    let begin = SQLRequest.control(isDeferred ? "BEGIN" : "BEGIN IMMEDIATE")
                    session.requests = [begin] + plan.requests + [commits ? .commit : .rollback]
                }
            }
            let request = session.requests.removeFirst()
            // Unlike a node, plain SQLite compiles statements with the schema that it has read last.
            session.connection.require("SELECT 1 FROM sqlite_schema")
            var response = session.connection.respond(to: request, unit: session.unit.number)
            if case .error(let code, let message, let statement, _) = response {
                let isBusy = code & 0xff == 5
                response =
                    isBusy
                    ? .refusal(message, .failed) : .error(code: code, message: message, statement: statement, .unknown)
                session.requests = session.connection.isInTransaction ? [.rollback] : []
            }
            session.unit.calls.append(SQLCall(request, response, from: .seconds(time), to: .seconds(time)))
            if session.requests.isEmpty { units.append(session.unit) }
        }
        let journal = observer.require(SQLGenerator.journal).compactMap { Int($0[0].description) }
        return (units, journal)
    }

    @Test(arguments: 1...3 as ClosedRange<UInt64>)
    func historyOfPlainSQLitePasses(seed: UInt64) throws {
        let (units, journal) = try self.history(seed: seed)
        let checker = SQLChecker(schema: SQLGenerator.schema, units: units, journal: journal)
        #expect(checker.violations == [])
        #expect(checker.responses > 1000 && Set(journal).count > 30)
    }

    @Test func statementsAreValidAndFailInManyWays() throws {
        var codes: Set<Int> = []
        for call in try (4...6).flatMap({ try self.history(seed: $0).units }).flatMap(\.calls) {
            guard case .error(let code, let message, _, _) = call.response else { continue }
            #expect(!message.contains("syntax error") && !message.contains("ambiguous"), "\(call)")
            codes.insert(code)
        }
        #expect(codes.isSuperset(of: [1, 18, 20, 275, 787, 1043, 1299, 1555, 2067]))
    }
}
