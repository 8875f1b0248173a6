import DqliteProtocol
import Metrics
import Synchronization

extension DqliteNode {
    /// Returns the status of this node, or `nil` if it is not running.
    func report() async -> NodeReport? {
        try? await self.member.withLock { $0 }?.reporter.report(countsFreePages: false)
    }

    /// Returns the status also while the node has no member, because an alert ends if its metric disappears.
    func reportForMetrics() async -> NodeReport? {
        if let report = await self.report() { return report }
        return try? await blocking { self.outage.report() }
    }

    /// Returns the gauges that the report of the node does not contain.
    func furtherFigures() async -> [Figure] {
        let state = self.member.withLock { $0 }?.state.current
        let count = state?.isLeading == true ? state?.concerns ?? 0 : 0
        let concerns = Figure(
            label: "dqlite_cluster_concerns", "The number of reasons for which this leader's members need attention",
            value: { _ in Double(count) })
        return await self.figuresOfSessions() + [concerns]
    }

    func figuresOfSessions() async -> [Figure] {
        guard let storage = self.clients.withLock({ $0 })?.storage,
            let sessions = try? await blocking({ storage.sessionReports(withStatements: false) })
        else { return [] }
        let waiting = sessions.count { $0.awaitsWriteLock }
        let running = sessions.count { $0.running && !$0.awaitsWriteLock }
        let longest = sessions.filter(\.holdsWriteLock).map(\.lockAgeMilliseconds).max() ?? 0
        let oldest = sessions.map(\.transactionAgeMilliseconds).max() ?? 0
        return [
            Figure(label: "dqlite_node_sessions", "The number of sessions", value: { _ in Double(sessions.count) }),
            Figure(
                label: "dqlite_node_sessions_running", "The sessions that run a statement",
                value: { _ in Double(running) }),
            Figure(
                label: "dqlite_node_sessions_waiting", "The sessions that wait for a write lock",
                value: { _ in Double(waiting) }),
            Figure(
                label: "dqlite_node_write_lock_age_seconds", "The longest time for which a session has held its lock",
                value: { _ in Double(longest) / 1000 }),
            Figure(
                label: "dqlite_node_transaction_age_seconds", "The age of the oldest open transaction",
                value: { _ in Double(oldest) / 1000 }),
        ]
    }

    /// Passes the figures to swift-metrics, usually every second. Runs until the task is canceled.
    func publishFigures() async {
        // Reports are not free, and without a backend, nobody reads them.
        guard !(MetricsSystem.factory is NOOPMetricsHandler) else { return }
        var gauges: [[String?]: Gauge] = [:]
        // The last value of a figure that has ended, such as the lag after a change of the leader, must not remain.
        defer { for gauge in gauges.values { gauge.destroy() } }
        while true {
            var ended = gauges
            let start: ContinuousClock.Instant = .now
            if let report = await self.reportForMetrics() {
                for figure in Figure.all + (await self.furtherFigures()) {
                    for (member, value) in figure.samples(report) {
                        let key = [figure.label, member]
                        let dimensions = member.map { [("member", $0)] } ?? []
                        let gauge = ended.removeValue(forKey: key) ?? Gauge(label: figure.label, dimensions: dimensions)
                        gauges[key] = gauge
                        gauge.record(value)
                    }
                }
            }
            for key in ended.keys { gauges.removeValue(forKey: key)?.destroy() }
            // A report of thousands of databases must not take more than a hundredth of the time.
            do { try await Task.sleep(for: min(max(.seconds(1), (.now - start) * 100), .seconds(15))) } catch { return }
        }
    }
}
