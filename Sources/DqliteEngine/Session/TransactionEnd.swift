/// How the last transaction of a session has ended, and whether its client knows.
///
/// ```
///                 a limit, or a lost overlay              the next request fails
///   asRequested ─────────────────────────────▶ unreported ──────────────────────▶ reported
///     ▲     │                      a statement fails, and says so                  ▲   │
///     │     └──────────────────────────────────────────────────────────────────────┘   │
///     └─────────────────────────────── a statement succeeds ───────────────────────────┘
/// ```
enum TransactionEnd {
    /// A statement has ended the transaction as the client has asked, or it is still open.
    case asRequested
    /// The client takes the transaction for open. Its next statement must fail, or it would be committed alone.
    case unreported(EngineError)
    /// Only the requests that belong to the transaction still fail.
    case reported(EngineError)

    var cause: EngineError? {
        switch self {
        case .asRequested: nil
        case .unreported(let error), .reported(let error): error
        }
    }

    var isUnreported: Bool { if case .unreported = self { true } else { false } }

    /// Returns the error that the client still has to get, which the caller then sends.
    mutating func report() -> EngineError? {
        guard case .unreported(let error) = self else { return nil }
        self = .reported(error)
        return error
    }

    /// Records that a statement has succeeded.
    mutating func forget() {
        assert(!self.isUnreported, "a statement has run although its client does not know that its transaction ended")
        self = .asRequested
    }
}
