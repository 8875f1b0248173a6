package import DqliteProtocol
package import NIOCore

/// A node in the same process, which runs requests without a socket.
package protocol LocalNode: Sendable {
    /// The index of the last entry that the node has applied.
    var appliedIndex: UInt64 { get }

    /// Returns a new session of a database, or the reason why the node cannot open one.
    ///
    /// - Parameter needsLeader: Whether to reject the call if the node is not the leader.
    func openSession(
        database: String, isStateless: Bool, needsLeader: Bool
    ) -> Result<any LocalSession, LocalFailure>
    /// Responds to a request that needs no session. May call `completion` before returning.
    func respond(to request: Request.Body, completion: @escaping @Sendable (Response.Body) -> Void)
}

/// A session of a ``LocalNode``. It runs one request at a time.
package protocol LocalSession: AnyObject, Sendable {
    /// Returns the response to the request that has opened the session.
    func opened() -> DatabaseResponse
    /// Runs a short read on the calling thread, independently of the session's other requests. Returns `nil` if the
    /// read has to run with ``run(_:for:)`` instead.
    func read(_ query: DqliteQuery, sizeLimit: Int) -> RowMemory?
    /// Runs a request in the protobuf encoding, and reports to `receiver`, possibly before returning.
    func run(_ request: LocalRequest, for receiver: any LocalReceiver)
    /// Continues a result that the receiver has paused.
    func resume()
    /// Interrupts the running request, if any.
    func interrupt()
    /// Interrupts the running request, rolls back the transaction, and closes the session.
    func close(completion: @escaping @Sendable () -> Void)
}

/// A request for a ``LocalSession``.
package struct LocalRequest: Sendable {
    package var header: RequestHeader
    package var kind: RequestKind
    /// The message in the envelope.
    package var body: ByteBuffer
    /// The size of the largest row that the client accepts.
    package var maximumRowSize: Int
}

/// Receives the response to a request. The calls come from any thread, one at a time.
package protocol LocalReceiver: AnyObject, Sendable {
    /// Ends the request. During the call, the receiver may run the session's next request.
    func end(with response: Response.Body)
    /// Ends the request because a row has `size` bytes, which is more than ``LocalRequest/maximumRowSize``.
    func end(withRowOf size: Int)
    /// Adds a part of a result: the body of a Rows response. The last part ends the request.
    ///
    /// - Returns: `false` to pause the result until ``LocalSession/resume()``.
    func add(_ part: ByteBuffer, isLast: Bool) -> Bool
}

/// The reason why a node rejects a request.
package struct LocalFailure: Error {
    package var response: FailureResponse

    package init(_ response: FailureResponse) { self.response = response }
}
