package import DqliteProtocol

/// The costs of the statements or the databases of a cluster, on all its members together.
package struct ClusterCosts: Sendable {
    package struct Member: Sendable {
        package var address: String
        /// A human-readable reason why the costs of the member are missing, or `nil` if they are not.
        package var problem: String?
        /// The time that the member's costs cover.
        package var period: Duration?
    }

    package private(set) var members: [Member] = []
    /// All costs, including those of accounts that a member has closed.
    package private(set) var total = StatementCosts()
    private var accounts: [UInt64: CostAccount] = [:]

    /// The number of calls whose accounts were closed, and their time in nanoseconds.
    package var forgotten: (calls: UInt64, nanoseconds: UInt64) {
        let rest = self.total.since(self.accounts.values.reduce(into: StatementCosts()) { $0.add($1.costs) })
        return (rest.calls, rest.timeNanoseconds)
    }

    /// Returns the accounts, with the most expensive one first.
    package func ranked(by measure: CostMeasure) -> [CostAccount] {
        self.accounts.values.sorted {
            ($0.costs[measure], $0.costs.timeNanoseconds, $1.text) > (
                $1.costs[measure], $1.costs.timeNanoseconds, $0.text
            )
        }
    }

    mutating func add(_ result: Result<ListCostsResponse, DqliteError>, of address: String) {
        switch result {
        case .failure(let error):
            self.members.append(Member(address: address, problem: DqliteCluster.reason(for: error)))
        case .success(let response):
            self.members.append(Member(address: address, period: .milliseconds(response.ageMilliseconds)))
            self.total.add(response.total)
            for var account in response.accounts {
                if let known = self.accounts[account.key] {
                    if known.costs.longestNanoseconds >= account.costs.longestNanoseconds {
                        account.longestDatabase = known.longestDatabase
                    }
                    account.costs.add(known.costs)
                }
                self.accounts[account.key] = account
            }
        }
    }
}

extension ListCostsResponse {
    /// Returns the costs since an earlier response of the same member.
    func since(_ earlier: ListCostsResponse) -> ListCostsResponse {
        guard self.number == earlier.number else { return self }
        let known = Dictionary(earlier.accounts.map { ($0.number, $0.costs) }) { first, _ in first }
        var gain = ListCostsResponse(
            total: self.total.since(earlier.total), ageMilliseconds: self.ageMilliseconds &- earlier.ageMilliseconds)
        for var account in self.accounts {
            account.costs = account.costs.since(known[account.number] ?? StatementCosts())
            if account.costs != StatementCosts() { gain.accounts.append(account) }
        }
        return gain
    }
}

extension DqliteCluster {
    /// Asks all members what their statements or their databases have cost. This needs no leader.
    ///
    /// - Parameter seconds: For how long to watch the members, or `nil` for their totals.
    package func costs(ofDatabases: Bool, seconds: Int? = nil) async throws(DqliteError) -> ClusterCosts {
        let options = DqliteCallOptions(timeout: .seconds(10))
        let answers = try await self.withMembers { connection throws(DqliteError) in
            let start = ContinuousClock.now
            let first = try await connection.ask(ListCostsRequest(databases: ofDatabases), options)
            guard let seconds else { return first }
            // This is the interval that the caller wants to measure. Cancellation ends it early.
            do { try await Task.sleep(for: .seconds(seconds)) } catch { throw DqliteError(.cancelled) }
            let recent = UInt64((.now - start) / .milliseconds(1))
            let request = ListCostsRequest(databases: ofDatabases, recentMilliseconds: recent)
            return try await connection.ask(request, options).since(first)
        }
        var costs = ClusterCosts()
        for (address, result) in answers { costs.add(result, of: address) }
        return costs
    }
}
