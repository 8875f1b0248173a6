package import DqliteMembership
import DqliteProtocol
import DqliteRaft
import DqliteTransport
import NIOCore

/// The result of verifying and comparing all copies of a running cluster.
package struct ClusterVerification: Sendable {
    /// One line for each problem.
    package private(set) var problems: [String] = []
    /// A sentence about the compared copies.
    package private(set) var summary = ""

    private let client: PeerClient

    /// Lets all members read their files, and compares their digests. No leader is needed.
    ///
    /// - Throws: ``DqliteNodeError`` if no node at these addresses knows a cluster.
    package init(members seeds: [String], tls: DqliteTLSConfiguration? = nil) async throws {
        var dial = Connector.dialPeer
        if let tls {
            let context = try TLSCredentials.context(for: tls)
            dial = Connector.encrypting(dial, tls.knowing(seeds: seeds.compactMap { DqliteAddress($0) })) { context }
        }
        self.client = PeerClient(dial: dial, usesTLS: tls != nil)
        let answers = await self.client.askAll(seeds, VerifyRequest(), timeout: .seconds(5))
        let known = answers.values.compactMap { try? $0.get() }.filter { !$0.servers.isEmpty }
        guard let newest = known.max(by: { $0.copy.index < $1.copy.index }) else {
            let reasons = seeds.map { seed in
                if case .failure(let error) = answers[seed] { "\(seed): \(error)" } else { "\(seed) has no cluster" }
            }
            throw DqliteNodeError(.cluster, "cannot reach the cluster: \(reasons.joined(separator: "; "))")
        }
        // Prefer an address that is known to work, as with port forwarding.
        var servers = newest.servers.filter { $0.role != .spare }
        for (seed, answer) in answers {
            guard let copy = try? answer.get().copy, copy.clusterNumber == newest.copy.clusterNumber,
                let position = servers.firstIndex(where: { $0.serverID == copy.serverID })
            else { continue }
            servers[position].address = seed
        }
        let voters = servers.filter { $0.role == .voter }.map(\.serverID)
        let cluster = newest.copy.clusterNumber
        _ = await self.reports(of: &servers, in: cluster, readsPages: true)

        // A busy node remembers its digests only for a moment, and another one may lag.
        var (reports, index) = ([CopyReport](), UInt64(0))
        for _ in 0..<5 where index == 0 || reports.contains(where: { $0.index != index }) {
            index = await self.reports(of: &servers, in: cluster).map(\.index).max() ?? 0
            reports = await self.reports(of: &servers, in: cluster, at: index)
        }
        for server in servers
        where !reports.contains(where: { $0.serverID == server.serverID && $0.index == index && index > 0 }) {
            self.report(server, "cannot be compared, because it lags behind the others")
        }
        for difference in ReplicaComparison(reports, at: index, voters: voters).differences {
            let name = difference.database.name.debugDescription
            self.problems.append("the copies of \(name) differ; these agree: \(difference.description)")
        }
        let count = reports.first?.databases.count ?? 0
        self.summary =
            "\(count) \(count == 1 ? "database is" : "databases are") intact and equal on \(reports.count) "
            + "\(reports.count == 1 ? "node" : "nodes"), at entry \(index)."
    }

    /// Asks the servers for reports. Records the problems of those that give none or are damaged, and removes them.
    private mutating func reports(
        of servers: inout [Server], in cluster: UInt64, at index: UInt64 = 0, readsPages: Bool = false
    ) async -> [CopyReport] {
        let answers = await self.client.askAll(
            servers.map(\.address), VerifyRequest(index: index, readsPages: readsPages),
            timeout: readsPages ? .hours(6) : .seconds(5))
        var reports: [CopyReport] = []
        servers.removeAll { server in
            let problems: [String]
            switch answers[server.address]?.map(\.copy) {
            case .failure(let error): problems = ["does not respond: \(error)"]
            case .success(let copy) where copy.serverID == server.serverID && copy.clusterNumber == cluster:
                problems = copy.databases.map(\.damage).filter { !$0.isEmpty }.sorted().map { "reports that \($0)" }
                if problems.isEmpty { reports.append(copy) }
            case .success, nil: problems = ["has no data of this cluster"]
            }
            for problem in problems { self.report(server, problem) }
            return !problems.isEmpty
        }
        return reports
    }

    private mutating func report(_ server: Server, _ problem: String) {
        self.problems.append("node \(server.serverID) at \(server.address) \(problem)")
    }
}
