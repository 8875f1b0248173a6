import Dqlite
import Logging
import ServiceLifecycle
import Synchronization

/// Delivers the rows of the table `event` to any number of subscribers, with one live query on each instance.
///
/// The feed only wakes the subscribers of the inboxes that have new events. Each reads at its own pace, so the events
/// of a slow subscriber wait in the table, and not in memory.
final class Feed: ServiceLifecycle.Service {
    typealias Event = (id: Int, text: String)
    typealias Subscriber = AsyncThrowingStream<Int, any Error>.Continuation

    /// The newest ID has decreased, for example because the database was restored.
    struct Rewound: Error {}
    /// Events after the subscriber's cursor were deleted. It must load the current state instead.
    struct Expired: Error {}

    /// Unlike `max(id)`, the counter of AUTOINCREMENT survives the deletion of events.
    private static let counter: DqliteQuery = "SELECT coalesce(max(seq), 0) FROM sqlite_sequence WHERE name = 'event'"

    private let database: DqliteDatabase
    private let logger: Logger
    private let lastKey: Atomic<Int> = Atomic(0)
    /// The subscribers of each inbox, or `nil` after the feed has stopped.
    private let inboxes: Mutex<[String: [Int: Subscriber]]?> = Mutex([:])

    init(_ database: DqliteDatabase, logger: Logger = Logger(label: "feed")) {
        self.database = database.reading(.local)
        self.logger = logger
    }

    /// Returns the cursor for a new subscriber. Call this before you load the state that the events change.
    func newestID() async throws -> Int { try await self.database.value(Self.counter, as: Int.self) }

    /// Returns the highest ID up to which all events are deleted. Call this after reading events, to find a gap.
    private func expiredID() async throws -> Int {
        try await self.database.value("SELECT coalesce(min(id) - 1, (\(Self.counter))) FROM event", as: Int.self)
    }

    /// Calls `handle` once for each event after `id`, in order, until the task is canceled or a shutdown begins.
    ///
    /// Throws if this instance is cut off. To continue on any instance, pass the ID of the last handled event.
    /// Throws ``Expired`` if events that the subscriber may have missed are deleted.
    func follow(_ inbox: String, after id: Int, _ handle: (Event) async throws -> Void) async throws {
        var cursor: Int = id
        for try await quietUntil in self.changes(in: inbox).cancelOnGracefulShutdown() {
            // The events of other inboxes can expire without harm.
            cursor = max(cursor, quietUntil)
            var events: [Event]
            repeat {
                let rows: DqliteRowSequence = try await self.database.query(
                    "SELECT id, text FROM event WHERE inbox = \(inbox) AND id > \(cursor) ORDER BY id LIMIT 100")
                events = try await rows.decode((Int, String).self).collect()
                guard try await self.expiredID() <= cursor else { throw Expired() }
                for event in events { try await handle(event) }
                cursor = events.last?.id ?? cursor
            } while events.count == 100 && !Task.isShuttingDownGracefully
        }
    }

    /// Yields at once, and again whenever an inbox may have new events. A local read then sees them.
    ///
    /// Each value is an ID up to which the inbox has got no event since the previous value was taken.
    func changes(in inbox: String) -> AsyncThrowingStream<Int, any Error> {
        AsyncThrowingStream(bufferingPolicy: .bufferingOldest(1)) { subscriber in
            let key: Int = self.lastKey.add(1, ordering: .relaxed).newValue
            subscriber.onTermination = { _ in
                self.inboxes.withLock { inboxes in
                    inboxes?[inbox]?[key] = nil
                    if inboxes?[inbox]?.isEmpty == true { inboxes?[inbox] = nil }
                }
            }
            let isOpen: Bool = self.inboxes.withLock { inboxes in
                // A wake-up that came first would make the subscriber skip its older events.
                if inboxes != nil { subscriber.yield(0) }
                inboxes?[inbox, default: [:]][key] = subscriber
                return inboxes != nil
            }
            if !isOpen { subscriber.finish() }
        }
    }

    /// The current subscribers of all inboxes.
    var subscribers: [Subscriber] {
        self.inboxes.withLock { $0?.values.flatMap(\.values) ?? [] }
    }

    /// Runs until a graceful shutdown. An error ends only the subscriptions, because the node must keep its vote.
    func run() async {
        await cancelWhenGracefulShutdown {
            while !Task.isCancelled {
                do { return try await self.wakeSubscribers() } catch {
                    if Task.isCancelled { return }
                    self.logger.warning("The feed has failed; starting it again", metadata: ["error": "\(error)"])
                    for subscriber in self.subscribers { subscriber.finish(throwing: error) }
                    try? await Task.sleep(for: .seconds(1))
                }
            }
        }
        for subscriber in (self.inboxes.withLock { $0.take() } ?? [:]).values.flatMap(\.values) { subscriber.finish() }
    }

    private func wakeSubscribers() async throws {
        var cursor: Int?
        for try await rows in self.database.observe(Self.counter) {
            let newest: Int = try rows[0].decode(Int.self)
            if let cursor {
                guard newest >= cursor else { throw Rewound() }
                let changed: DqliteQuery = "SELECT inbox FROM event WHERE id > \(cursor) AND id <= \(newest)"
                var woken: Set<String> = []
                for try await inbox in try await self.database.values(changed, as: String.self) {
                    guard let subscribers = self.inboxes.withLock({ $0?[inbox] }), woken.insert(inbox).inserted else {
                        continue
                    }
                    for subscriber in subscribers.values { subscriber.yield(cursor) }
                }
                // The inboxes of deleted events are unknown.
                if try await self.expiredID() > cursor {
                    for subscriber in self.subscribers { subscriber.yield(cursor) }
                }
            } else {
                // These subscribers may have read before the live query began.
                for subscriber in self.subscribers { subscriber.yield(0) }
            }
            cursor = newest
            // On a busy database, many commits then share one run of the live query.
            try await Task.sleep(for: .milliseconds(20))
        }
    }
}
