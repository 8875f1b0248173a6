import DqliteProtocol
import Logging

/// Decides when a leader reports that a member does not respond, and that it responds again.
struct SilentMembers {
    private static let interval = Duration.seconds(600)

    private let patience: Duration
    /// The silence of each member when it was last reported.
    private var reported: [UInt64: Duration] = [:]

    init(electionTimeout: Duration) { self.patience = max(.seconds(10), electionTimeout) }

    mutating func log(_ report: NodeReport, to logger: Logger) {
        let followers = report.members.filter(\.follows)
        self.reported = self.reported.filter { entry in followers.contains { $0.id == entry.key } }
        for member in followers {
            var metadata: Logger.Metadata = ["dqlite.peer": "\(member.id)", "server.address": "\(member.address)"]
            guard member.silence >= self.patience else {
                if self.reported.removeValue(forKey: member.id) != nil {
                    logger.notice("A member responds again", metadata: metadata)
                }
                continue
            }
            if let last = self.reported[member.id], member.silence - last < Self.interval { continue }
            self.reported[member.id] = member.silence
            metadata["dqlite.silence"] = "\(member.silence.components.seconds)s"
            if !member.connectionError.isEmpty { metadata["error"] = "\(member.connectionError)" }
            logger.warning(
                "A member does not respond; start it, or remove it with \"dqlite member remove\"", metadata: metadata)
        }
    }
}
