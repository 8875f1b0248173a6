import DqliteClient
import NIOCore
import NodeProcess
import Synchronization
import TestSupport
import TortureChecks
import UntidyPrograms

/// Sends plans through a session or a client, and records the units.
final class SQLSender: Sendable {
    struct Manner: Sendable {
        static let calm = Manner(timeout: .seconds(10))

        var timeout: Duration
        /// The seed for short timeouts and for cancellations, or `nil` for none.
        var disturbances: UInt64?
        var sharesCommits = false
        var retries = false
        /// The bound of a local or stale read.
        var maximumLag: Duration?
        /// Whether a local read has the token of another client.
        var takesToken = false
    }

    private struct State {
        var prepared: [String: DqlitePreparedStatement] = [:]
        var isBroken = false
        var hasLostLeader = false
    }

    /// The error with which a closure rolls back its transaction.
    struct Rollback: Error {}

    let encoding: DqliteConnectionConfiguration.Encoding
    /// The position among the clients of the round, or `nil` for a session.
    let client: Int?
    let round: SQLRound
    let source: any DqliteQueryable
    private let session: Int?
    private let state = Mutex(State())

    init(
        round: SQLRound, source: any DqliteQueryable, encoding: DqliteConnectionConfiguration.Encoding,
        client: Int?
    ) {
        (self.round, self.source, self.encoding, self.client) = (round, source, encoding, client)
        self.session = client == nil ? round.run.nextNumber() : nil
    }

    /// Whether the session is closed, or may be in a transaction.
    var isBroken: Bool { self.state.withLock { $0.isBroken } }
    /// Whether the last plan has met a node that does not lead or does not respond.
    var hasLostLeader: Bool { self.state.withLock { $0.hasLostLeader } }

    var now: Duration { self.round.run.clock.now }
    private var hasEarlyNodes: Bool { self.encoding == .dqlite && self.round.workload.hasEarlyResponses }

    /// Returns one unit, or one for each attempt of a transaction.
    func send(_ plan: SQLPlan, _ manner: Manner) async -> [SQLUnit] {
        self.state.withLock { $0.hasLostLeader = false }
        let units: [SQLUnit]
        switch plan.form {
        case .single, .manual: units = [await self.sendInOrder(plan, manner)]
        case .closure(let isDeferred, let commits):
            var random = manner.disturbances.map { SeededRandom(seed: ~$0) }
            let delay = random?.once(in: 4) == true ? random?.moment() : nil
            units = await Self.cancel(after: delay) {
                await self.transact(plan.requests, isDeferred ? .deferred : .immediate, commits: commits, manner)
            }
        case .optimistic(let commits):
            var random = manner.disturbances.map { SeededRandom(seed: ~$0) }
            let timeout = random?.once(in: 2) == true ? random?.moment() : nil
            units = await Self.cancel(after: timeout == nil ? random?.moment() : nil) {
                await self.runOptimistically(plan.requests, commits: commits, timeout: timeout ?? manner.timeout)
            }
        }
        for unit in units { self.round.record(unit) }
        return units
    }

    func makeUnit() -> SQLUnit {
        var unit = SQLUnit(number: self.round.run.nextNumber(), session: self.session, client: self.client)
        let place = (self.source as? DqliteConnection).map { "on \($0.address)" } ?? "of a DqliteClient"
        unit.route = "\(place), in the \(self.encoding) encoding"
        return unit
    }

    private func sendInOrder(_ plan: SQLPlan, _ manner: Manner) async -> SQLUnit {
        var (unit, random) = (self.makeUnit(), manner.disturbances.map { SeededRandom(seed: $0) })
        var options = DqliteCallOptions(timeout: manner.timeout)
        unit.acceptsEarlyResponses = plan.form == .manual && self.hasEarlyNodes
        if let lag = manner.maximumLag {
            unit.staleness = SQLUnit.Staleness(maximumLag: lag * self.round.workload.clockError)
            options.readConsistency = .stale(maximumLag: lag)
            if let client = self.client {
                for holder in manner.takesToken ? [client, 1 - client] : [client] {
                    unit.staleness?.tokens[holder] = self.now
                }
                let token = manner.takesToken ? self.round.clients[1 - client].readToken : nil
                options.readConsistency = .local(maximumLag: lag, after: token)
            }
        }
        for request in plan.requests {
            let call = await self.call(request, of: unit.number, on: self.source, options, &random)
            unit.calls.append(call)
            guard plan.form == .manual, call.response.failure != nil else { continue }
            random = nil
            var rollback = await self.call(.rollback, of: unit.number, on: self.source, options, &random)
            if !rollback.response.isAnswer { self.state.withLock { $0.isBroken = true } }
            // Nobody knows whether the refusal has ended the transaction.
            if !call.response.isAnswer { rollback.response = .unseen }
            unit.calls.append(rollback)
            break
        }
        return unit
    }

    private func transact(
        _ requests: [SQLRequest], _ mode: DqliteTransaction.Mode, commits: Bool, _ manner: Manner
    ) async -> [SQLUnit] {
        var (units, random) = ([SQLUnit](), manner.disturbances.map { SeededRandom(seed: $0) })
        let (began, begin) = (self.now, SQLRequest.control(mode.rawValue))
        var options = DqliteCallOptions(timeout: random?.once(in: 6) == true ? random?.moment() : manner.timeout)
        // The client waits for the confirmation only with this option.
        options.sharesCommits = manner.sharesCommits || self.hasEarlyNodes
        var (last, response, sent) = (begin, SQLResponse.success, began)
        do {
            try await self.source.withTransaction(
                mode, repeatable: manner.retries, options: options
            ) {
                transaction in
                if !units.isEmpty {
                    let failure = SQLResponse.refusal("the closure runs again", .failed)
                    units[units.count - 1].calls.append(SQLCall(last, failure, from: sent, to: self.now))
                }
                var unit = self.makeUnit()
                unit.acceptsEarlyResponses = options.sharesCommits
                unit.calls = [SQLCall(begin, .unseen, from: began, to: self.now)]
                defer { (units, sent) = (units + [unit], self.now) }
                last = .rollback
                let usual = DqliteCallOptions(timeout: manner.timeout)
                for request in requests {
                    var call = await self.call(request, of: unit.number, on: transaction, usual, &random)
                    unit.calls.append(call)
                    // A statement that is not committed must have no effect, so a program may repeat it.
                    if case .refusal(_, .failed) = call.response {
                        var calm: SeededRandom?
                        call = await self.call(request, of: unit.number, on: transaction, usual, &calm)
                        unit.calls.append(call)
                    }
                    guard let outcome = call.response.failure, request.kind != .read else { continue }
                    if outcome != .failed || request.kind == .mark { throw Rollback() }
                }
                guard commits else { throw Rollback() }
                last = .commit
            }
        } catch is Rollback {
            // The client ignores a failure of ROLLBACK, unless it needs the confirmation.
            response = options.sharesCommits ? .confirmation : .unseen
        } catch {
            response = self.response(for: error, timeout: options.timeout)
        }
        if units.isEmpty { units = [self.makeUnit()] }
        units[units.count - 1].calls.append(SQLCall(last, response, from: sent, to: self.now))
        return units
    }

    // MARK: Calls

    /// - Parameter random: Chooses a short timeout or a cancellation, unless it is `nil`.
    func call(
        _ request: SQLRequest, of unit: Int, on source: any DqliteQueryable, _ options: DqliteCallOptions,
        _ random: inout SeededRandom?
    ) async -> SQLCall {
        var (options, delay) = (options, Duration?.none)
        switch random?.below(4) {
        case 0: delay = random?.moment()
        case 1, 2: options.timeout = random?.moment()
        default: break
        }
        let began = self.now
        let response = await Self.cancel(after: delay) { [options] in
            do {
                return SQLResponse.results(try await self.results(of: request, unit: unit, on: source, options))
            } catch {
                return self.response(for: error, timeout: options.timeout)
            }
        }
        return SQLCall(request, response, from: began, to: self.now)
    }

    private func results(
        of request: SQLRequest, unit: Int, on source: any DqliteQueryable, _ options: DqliteCallOptions
    ) async throws -> [SQLResult] {
        func query(_ statement: SQLStatement) -> DqliteQuery { Self.query(statement, unit: unit) }
        switch request {
        case .execute(let statement):
            let result =
                if let prepared = self.state.withLock({ $0.prepared[statement.sql] }) {
                    try await prepared.execute(bindings: query(statement).bindings, options: options)
                } else {
                    try await source.execute(query(statement), options: options)
                }
            return [SQLResult(changes: Int(result.changes), rowID: Int(result.lastInsertRowID))]
        case .query(let statement):
            let rows =
                if let prepared = self.state.withLock({ $0.prepared[statement.sql] }) {
                    try await prepared.query(bindings: query(statement).bindings, options: options)
                } else {
                    try await source.query(query(statement), options: options)
                }
            return [SQLResult(columns: rows.columns.names, rows: try await rows.collect().map(Self.values))]
        case .prepare(let statement):
            guard let connection = source as? DqliteConnection else { preconditionFailure("only sessions prepare") }
            let prepared = try await connection.prepare(statement.sql, options: options)
            self.state.withLock { $0.prepared[statement.sql] = prepared }
            return [SQLResult(rows: [[.integer(prepared.parameterCount)]])]
        case .batch(let statements):
            var batch = DqliteBatch()
            for statement in statements { batch.add(query(statement), requiringChanges: statement.requiredChanges) }
            return try await Self.results(of: source.execute(batch, options: options))
        }
    }

    static func query(_ statement: SQLStatement, unit: Int) -> DqliteQuery {
        let values = statement.sql.split(separator: ";").filter { $0.utf8.contains(UInt8(ascii: "?")) }
        return DqliteQuery(
            unsafeSQL: statement.sql, bindings: DqliteBindings(values.map { _ in .integer(Int64(unit)) }))
    }

    static func results(of batch: DqliteBatchResults) throws -> [SQLResult] {
        try batch.outputs.map { output in
            SQLResult(
                rows: try output.rows.map(Self.values), changes: Int(output.result.changes),
                rowID: Int(output.result.lastInsertRowID))
        }
    }

    private static func values(of row: DqliteRow) throws -> [SQLValue] {
        try row.map { cell in
            switch try cell.decode(DqliteValue.self) {
            case .null: .null
            case .integer(let value): .integer(Int(value))
            case .real(let value): .real(value)
            case .text(let value): .text(value)
            case .blob(let bytes): .blob(bytes.withUnsafeReadableBytes { Array($0) })
            }
        }
    }

    /// The codes with which a node declines a request without saying anything about the data. Each needs a cause.
    /// All others must be those of plain SQLite.
    private static let refusals: Set<UInt64> = [4, 5, 7, 9, 10, 11, 13, 14, 516, 517, 1100, 1101]

    func response(for error: any Error, timeout: Duration?) -> SQLResponse {
        let outcome = Outcome(error)
        self.round.run.checkForUnverifiedPage(error)
        guard let error = error as? DqliteError else { return .error(code: -1, message: "\(error)", outcome) }
        let server = error.server
        switch error.code {
        case .unexpectedChanges:
            let (code, message) = PlainConnection.unexpectedChanges
            return .error(code: code, message: message, statement: error.failedStatement, outcome)
        case .sqlite:
            // SQLite reports an interrupted ALTER TABLE as an error in the schema.
            guard let server, !Self.refusals.contains(server.extendedResultCode), server.resultCode != 10,
                !server.message.contains(": interrupted")
            else { break }
            return .error(
                code: Int(server.extendedResultCode), message: server.message, statement: error.failedStatement, outcome
            )
        case .protocolViolation, .decoding, .invalidQuery, .resultNotRead, .transactionInProgress:
            return .error(code: -1, message: String(reflecting: error), outcome)
        case .connectionClosed: self.state.withLock { $0.isBroken = true }
        default: break
        }
        // The sender itself cancels calls, and lets deferred transactions conflict.
        let causes = Cause.all(of: error)
        if causes.isDisjoint(with: [.cancellation, .deferredLock]), server?.message.contains(": interrupted") != true {
            let finding = Finding("generated SQL fails with \(String(reflecting: error))", causes: causes)
            self.round.run.requireCause(for: finding, at: self.now)
        }
        let isLate = error.code == .deadlineExceeded && timeout ?? .zero >= .seconds(1)
        let endsSession = [4, 13].contains(server?.extendedResultCode)
        if isLate || endsSession || error.code == .notLeader || error.code == .leadershipLost {
            self.state.withLock { $0.hasLostLeader = true }
        }
        return .refusal("\(error.code) \(server.map { "\($0.extendedResultCode) \"\($0.message)\"" } ?? "")", outcome)
    }

    /// Runs a closure, and cancels it after a delay, if there is one.
    private static func cancel<Value: Sendable>(
        after delay: Duration?, _ body: @escaping @Sendable () async -> Value
    ) async -> Value {
        guard let delay else { return await body() }
        return await withTaskGroup(of: Value?.self) { group in
            group.addTask { await body() }
            group.addTask {
                await pause(delay)
                return nil
            }
            for await value in group {
                group.cancelAll()
                if let value { return value }
            }
            preconditionFailure("the closure returns a value")
        }
    }
}

extension SeededRandom {
    /// Returns a duration between 50 µs and 200 ms. All orders of magnitude are equally likely.
    fileprivate mutating func moment() -> Duration { .microseconds((50 + self.below(50)) << self.below(12)) }
}
