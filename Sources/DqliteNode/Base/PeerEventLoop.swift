import NIOCore
import NIOPosix
import Synchronization

/// The event loop for messages between nodes. All nodes in a process share it.
///
/// It never runs SQL, so the statements of clients cannot delay the heartbeats and votes that it handles.
///
/// Accepted connections with handlers of the program cannot move to this event loop. They stay on
/// an event loop of clients, which runs no SQL until they close.
enum PeerEventLoop {
    /// Like NIO's global group, this group is never shut down.
    static let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)

    /// The number of connections from other nodes on each event loop of clients.
    private static let sharedLoops = Mutex<[ObjectIdentifier: Int]>([:])
    /// Whether any event loop has ever had such a connection.
    private static let isAnyShared = Atomic<Bool>(false)

    static func runs(_ channel: any Channel) -> Bool { channel.eventLoop === self.group.next() }

    /// Keeps SQL away from the event loop of a connection from another node until the connection closes.
    static func share(_ channel: any Channel) {
        let loop = ObjectIdentifier(channel.eventLoop)
        self.sharedLoops.withLock { $0[loop, default: 0] += 1 }
        self.isAnyShared.store(true, ordering: .relaxed)
        channel.closeFuture.whenComplete { _ in
            self.sharedLoops.withLock { loops in
                let rest = loops[loop, default: 1] - 1
                loops[loop] = rest > 0 ? rest : nil
            }
        }
    }

    /// Whether the calling thread runs an event loop of clients that also handles connections from other nodes.
    static var isSharedWithCaller: Bool {
        guard self.isAnyShared.load(ordering: .relaxed), let loop = MultiThreadedEventLoopGroup.currentEventLoop else {
            return false
        }
        return self.sharedLoops.withLock { $0[ObjectIdentifier(loop)] != nil }
    }
}
