import DqliteProtocol
import Logging

/// Decides when a leader reports that a member does not respond or stores nothing, and that this has ended.
struct FaultyMembers {
    /// A fault of a member that the leader measures in time.
    struct Fault {
        let duration: @Sendable (MemberReport) -> Duration
        let key: String
        let warning: Logger.Message
        let end: Logger.Message

        static let silence = Fault(
            duration: { $0.silence }, key: "dqlite.silence",
            warning: #"A member does not respond; start it, or remove it with "dqlite member remove""#,
            end: "A member responds again")
        static let stall = Fault(
            duration: { $0.stall }, key: "dqlite.stall",
            warning: "A member responds, but stores no entries; check its disk and the network to it",
            end: "A member stores entries again")
    }

    private static let interval = Duration.seconds(600)

    private let fault: Fault
    private let patience: Duration
    /// The duration of each member's fault when it was last reported.
    private var reported: [UInt64: Duration] = [:]

    init(_ fault: Fault, electionTimeout: Duration) {
        self.fault = fault
        self.patience = max(.seconds(10), electionTimeout)
    }

    mutating func log(_ report: NodeReport, to logger: Logger) {
        let followers = report.members.filter(\.follows)
        self.reported = self.reported.filter { entry in followers.contains { $0.id == entry.key } }
        for member in followers {
            var metadata: Logger.Metadata = ["dqlite.peer": "\(member.id)", "server.address": "\(member.address)"]
            let duration = self.fault.duration(member)
            guard duration >= self.patience else {
                if self.reported.removeValue(forKey: member.id) != nil {
                    logger.notice(self.fault.end, metadata: metadata)
                }
                continue
            }
            if let last = self.reported[member.id], duration - last < Self.interval { continue }
            self.reported[member.id] = duration
            metadata[self.fault.key] = "\(duration.components.seconds)s"
            if !member.connectionError.isEmpty { metadata["error"] = "\(member.connectionError)" }
            logger.warning(self.fault.warning, metadata: metadata)
        }
    }
}
