package import DqliteProtocol

/// The memory of a request's body, which the engine retains for as long as necessary.
///
/// The bytes and their address must not change during the lifetime of the value, because parameters are bound without
/// copying them. Immutable heap storage, such as that of a buffer, is suitable.
package protocol RequestBytes: Sendable {
    /// Calls `body` with the bytes.
    func withUnsafeBytes<Result>(_ body: (UnsafeRawBufferPointer) -> Result) -> Result
}

/// Receives the response to a request.
///
/// The engine calls these methods on any thread, one at a time. It may call them before
/// ``EngineSession/run(_:revision:request:timeout:requiresTransaction:isCurrent:sink:)`` returns. A request ends with
/// exactly one call of ``result(_:)``, ``statement(_:)``, ``empty()``, ``failure(_:)``, or `endPart(more: false)`.
/// During a call, the sink may call ``EngineSession/resume()`` and ``EngineSession/interrupt()`` and, once the request
/// has ended, run the next request.
package protocol ResponseSink: RowSink {
    /// Ends Exec or ExecSQL.
    func result(_ response: ResultResponse)
    /// Ends Prepare.
    func statement(_ response: StatementResponse)
    /// Ends BeginTurn.
    func turn(_ response: TurnResponse)
    /// Ends Finalize.
    func empty()
    /// Ends a request that failed. If a part has begun, the sink must discard it.
    func failure(_ error: EngineError)
}

extension ResponseSink {
    /// Only a client on a socket asks for a turn.
    package func turn(_: TurnResponse) { self.empty() }
}

/// Receives the rows of a result in parts.
package protocol RowSink: AnyObject, Sendable {
    /// The maximum size of the next part, in bytes. The engine reads this before each part.
    var partLimit: Int { get }
    /// Appends to the current part. `body` receives at least `capacity` bytes of memory, and returns how many it wrote.
    func write(atLeast capacity: Int, _ body: (UnsafeMutableRawBufferPointer) -> Int)
    /// Discards everything that was appended since the last part ended. The next call of ``write(atLeast:_:)`` starts a
    /// new part.
    func discardPart()
    /// Ends the current part, which is the body of a Rows response in the session's encoding.
    ///
    /// - Returns: `true` to continue immediately, or `false` to pause the result until ``EngineSession/resume()``. If
    ///   `more` is `false`, this was the last part, and the engine ignores the returned value.
    func endPart(more: Bool) -> Bool
    /// Reports that the next part needs at least `bytesNeeded`, which is more than ``partLimit``. The result is paused
    /// until ``EngineSession/resume()``.
    func blocked(bytesNeeded: Int)
}
