package import DqliteProtocol
package import NIOCore

/// The node in the client's own process, which can run transactions before the leader does (rule 86).
package protocol OwnReplica: Sendable {
    /// Prepares the node for a turn that the client is about to request.
    func expectTurn(on eventLoop: any EventLoop)

    /// Returns `true` if the leader that has granted a turn is known to have the time zone of this node.
    func hasTimeZone(of turn: TurnResponse) -> Bool

    /// Begins to open a private copy of a database, and returns it, so that the caller can close it at any time.
    ///
    /// - Parameter completion: Gets the copy when it has the data of the turn, or `nil` if it never will.
    func openCopy(
        of database: String, for turn: TurnResponse, on eventLoop: any EventLoop,
        completion: @escaping @Sendable ((any PrivateCopy)?) -> Void
    ) -> (any PrivateCopy)?
}

/// A copy of a database whose changes nothing else can see. It runs one statement at a time.
package protocol PrivateCopy: Sendable {
    /// Runs a statement, and passes on its response, or `nil` if only the leader can run it. The copy is then
    /// of no further use.
    ///
    /// - Parameter mayBlock: Whether the statement may run on the calling thread if that is one for closures.
    func run(_ statement: ReplayedStatement, mayBlock: Bool, completion: @escaping @Sendable (CopyResponse?) -> Void)
    /// Makes the next statement begin a new transaction.
    func endTransaction(keepingChanges: Bool)
    func close()
}

/// The response of a ``PrivateCopy`` to a statement.
package struct CopyResponse: Sendable {
    package enum Body: Sendable {
        case whole(Response.Body)
        case rows(ByteBuffer)
    }

    let body: Body
    /// The digest that the leader's response must have.
    let digest: [UInt8]

    package init(_ body: Body, digest: [UInt8]) {
        self.body = body
        self.digest = digest
    }
}
