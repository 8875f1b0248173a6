internal import CChecksum
package import DqliteProtocol
internal import DqliteWire
internal import Synchronization

/// The whole response to a statement, which a private copy and the leader must both have (rule 86).
package enum RecordedResponse: Sendable {
    case result(ResultResponse)
    /// The body of a RowsResponse.
    case rows([UInt8])
    case violation(EngineError)

    /// Covers all that the client gets. If nodes computed this differently, the leader would refute each turn.
    package var digest: [UInt8] {
        let (kind, bytes): (UInt8, [UInt8]) =
            switch self {
            case .result(let result): (1, result.protobufBytes())
            case .rows(let rows): (2, rows)
            case .violation(let error):
                (3, FailureResponse(code: error.code, message: error.message, outcome: error.outcome).protobufBytes())
            }
        var hash = dq_sha256_begin()
        dq_sha256_add(&hash, [kind], 1)
        dq_sha256_add(&hash, bytes, bytes.count)
        var digest = [UInt8](repeating: 0, count: 32)
        dq_sha256_end(hash, &digest)
        return digest
    }
}

/// Collects the response to one statement.
///
/// It reports `nil` for rows in several parts, and for an error that may depend on the node or on its limits. Only a
/// violated constraint that leaves the transaction open is known not to.
package final class ResponseRecorder: ResponseSink {
    /// The rows so far, or `nil` if they are too many. A write ends its result even if it is interrupted.
    private let rows: Mutex<[UInt8]?> = Mutex([])
    private let interrupt: @Sendable () -> Void
    private let completion: @Sendable (RecordedResponse?) -> Void

    /// - Parameter interrupt: Stops the statement.
    package init(
        interrupt: @escaping @Sendable () -> Void, completion: @escaping @Sendable (RecordedResponse?) -> Void
    ) {
        self.interrupt = interrupt
        self.completion = completion
    }

    /// Returns the settings of a statement that runs on a copy or in a replay.
    package static func context(as role: TurnRole, wantsDeclaredTypes: Bool) -> RequestContext {
        var context = RequestContext()
        context.requiresTransaction = true
        context.acceptsEarlyResponse = true
        context.wantsEnd = true
        context.turn = role
        context.wantsDeclaredTypes = wantsDeclaredTypes
        return context
    }

    package func result(_ response: ResultResponse) {
        self.completion(response.end?.inTransaction == true ? .result(response) : nil)
    }

    package func failure(_ error: EngineError) {
        let isViolation: Bool = error.code & 0xff == FailureCode.constraint && error.end?.inTransaction == true
        self.completion(isViolation ? .violation(error) : nil)
    }

    package func statement(_: StatementResponse) { self.completion(nil) }
    package func empty() { self.completion(nil) }

    package var partLimit: Int { 64 << 10 }

    package func write(atLeast capacity: Int, _ body: (UnsafeMutableRawBufferPointer) -> Int) {
        self.rows.withLock { recorded in
            let isWanted: Bool = recorded != nil
            var rows: [UInt8] = recorded.take() ?? []
            let start: Int = rows.count
            rows.append(contentsOf: repeatElement(0, count: capacity))
            let count: Int = rows.withUnsafeMutableBytes { body(UnsafeMutableRawBufferPointer(rebasing: $0[start...])) }
            rows.removeLast(capacity - count)
            if isWanted { recorded = rows }
        }
    }

    package func discardPart() { self.rows.withLock { $0?.removeAll() } }
    package func blocked(bytesNeeded _: Int) { self.giveUp() }

    package func endPart(more: Bool) -> Bool {
        if more { self.giveUp() } else { self.completion(self.rows.withLock { $0 }.map { .rows($0) }) }
        return false
    }

    private func giveUp() {
        self.rows.withLock { $0 = nil }
        self.interrupt()
    }
}
