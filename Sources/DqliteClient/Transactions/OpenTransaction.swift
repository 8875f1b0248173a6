/// A transaction that can write, or a run of a live query, in whose closure the current task runs.
struct OpenTransaction: Sendable {
    @TaskLocal static var current: [OpenTransaction] = []

    private let client: DqliteClient
    private let state: TransactionState
    private let isLiveQuery: Bool
    /// The task that runs the closure. Tasks that it starts inherit this value.
    private let task = ReaderTask.current

    init(client: DqliteClient, state: TransactionState, isLiveQuery: Bool = false) {
        self.client = client
        self.state = state
        self.isLiveQuery = isLiveQuery
    }

    /// Throws if the current task runs in the closure of an open transaction on the database of `client`. A call on the
    /// client would wait for the transaction to end, or miss its changes. Other tasks may read, except in a live query,
    /// which would not notice when their results change (rule 53).
    static func check(_ client: DqliteClient, onlyReads: Bool) throws(DqliteError) {
        let enclosing: OpenTransaction? = self.current.last { open in
            open.client.board === client.board
                && open.client.configuration.database.hasSameBytes(as: client.configuration.database)
                && !open.state.hasFinished
                && (!onlyReads || open.isLiveQuery || open.task == ReaderTask.current)
        }
        guard let enclosing else { return }
        let mistake: String =
            enclosing.isLiveQuery
            ? "the closure of a live query uses the client itself, whose reads it cannot observe"
            : "the closure of a transaction uses the client itself, which would wait for the transaction"
        throw DqliteError(.transactionInProgress, reason: mistake + "; use the closure's parameter instead")
    }
}
