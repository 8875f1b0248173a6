import NIOCore

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// Notices that a client has stopped sending the heartbeats that it has promised (rule 48).
///
/// It counts its own checks instead of the time, so that a node that was frozen itself does not blame its clients.
struct SilenceWatch {
    /// The longest time between two heartbeats of a client.
    static let heartbeatInterval = TimeAmount.milliseconds(500)
    static let checkInterval = TimeAmount.milliseconds(250)
    /// The number of checks without a sign of life after which the client is silent.
    static let limit = 10

    /// The sessions whose last request has promised heartbeats.
    private(set) var sessions: Set<UInt64> = []
    private var checks = 0
    private var unread = 0
    /// Whether a check is scheduled.
    var isScheduled = false

    /// Records the request of a session.
    mutating func note(session: UInt64, sendsHeartbeats: Bool) {
        if sendsHeartbeats {
            self.sessions.insert(session)
        } else if !self.sessions.isEmpty {
            self.sessions.remove(session)
        }
    }

    mutating func noteSignOfLife() { self.checks = 0 }

    /// Records how many bytes wait in the socket. The node reads none while a slow link takes a large response.
    mutating func note(unread: Int) {
        if exchange(&self.unread, with: unread) < unread { self.noteSignOfLife() }
    }

    /// Returns `true` if the client is silent.
    mutating func check() -> Bool {
        self.checks += 1
        return self.checks > Self.limit
    }
}

extension Channel {
    /// The number of bytes that wait in the socket, up to 64 KiB. An event loop reads none while tasks keep arriving,
    /// but its timers still fire.
    var unreadBytes: Int {
        var bytes = [UInt8](repeating: 0, count: 64 << 10)
        // NIO's sockets do not block.
        return self.withDescriptor { max(0, recv($0, &bytes, 64 << 10, CInt(MSG_PEEK))) } ?? 0
    }
}
