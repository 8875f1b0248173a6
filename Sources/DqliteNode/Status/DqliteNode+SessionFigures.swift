import DqliteProtocol
import Synchronization

extension DqliteNode {
    /// Returns the gauges about sessions, which the report of the node does not contain.
    func figuresOfSessions() async -> [Figure] {
        guard let storage = self.clients.withLock({ $0 })?.storage,
            let sessions = try? await Self.blocking({ storage.sessionReports(withStatements: false) })
        else { return [] }
        let waiting = sessions.count { $0.awaitsWriteLock }
        let running = sessions.count { $0.running && !$0.awaitsWriteLock }
        let longest = sessions.filter(\.holdsWriteLock).map(\.lockAgeMilliseconds).max() ?? 0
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
        ]
    }
}
