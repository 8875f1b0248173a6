import DqliteRaft

/// The view in which a leader runs transactions before they are replicated. It belongs to one term (rule 4).
struct Overlay {
    /// Transactions that are proposed as one entry.
    struct CommitGroup {
        var responses: [PendingResponse] = []
        var pages: [Int: Page] = [:]

        var command: Command {
            Command(
                transactions: self.responses.map(\.request.transaction.id),
                pages: self.pages.keys.sorted().map { ($0, self.pages[$0]!) })
        }
    }

    /// A response that is sent once everything that the transaction could have seen is committed (rule 6).
    struct PendingResponse {
        var request: Request
        var results: [StepResult]
        var version: UInt64
    }

    let term: Term
    private var pages: [Int: Page] = [:]
    /// The commit group to which new transactions are added.
    private var group = CommitGroup()
    /// Complete groups that are not proposed yet.
    var cut: [CommitGroup] = []
    /// The number of groups that are proposed but not applied yet.
    var inFlight = 0

    init(term: Term) { self.term = term }

    /// Runs a transaction on top of the committed view.
    @discardableResult
    mutating func run(_ request: Request, shape: DatabaseShape, view: View) -> PendingResponse {
        let (results, version) = request.transaction.run(on: shape) {
            self.pages[$0] ?? view.pages[$0]
        } write: {
            self.pages[$0] = $1
            self.group.pages[$0] = $1
        }
        let response = PendingResponse(request: request, results: results, version: version)
        self.group.responses.append(response)
        return response
    }

    var hasUncut: Bool { !self.group.responses.isEmpty }
    var pendingCount: Int { self.group.responses.count + self.cut.reduce(0) { $0 + $1.responses.count } }

    /// Ends the current group and starts the next one.
    mutating func cutBatch() {
        self.cut.append(self.group)
        self.group = CommitGroup()
    }

    /// The responses of transactions that were never proposed.
    var unproposed: [PendingResponse] { self.cut.flatMap(\.responses) + self.group.responses }
}
