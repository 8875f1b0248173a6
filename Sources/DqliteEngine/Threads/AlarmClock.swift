internal import DqliteRaft
internal import DqliteThreads

/// Receives alarms.
protocol AlarmTarget: AnyObject, Sendable {
    /// Handles an alarm. The clock calls this on its own thread, at or after the requested time. The method must return
    /// quickly.
    ///
    /// - Parameter session: The value that was passed to ``AlarmClock/schedule(_:for:at:)``.
    func alarm(for session: UInt64?, now: Instant)
}

/// Calls targets at the times that they request, on one thread.
///
/// Alarms cannot be canceled, so a target has to ignore those that it no longer needs. A target should request only one
/// alarm at a time, for the earliest time at which it has something to do.
///
/// @unchecked: `condition` guards everything that changes.
final class AlarmClock: @unchecked Sendable {
    private struct Entry {
        var instant: Instant
        weak var target: (any AlarmTarget)?
        var session: UInt64?
    }

    /// Returns the simulated time. It is `nil` outside simulations. A simulation calls ``ring()`` instead of starting a
    /// thread.
    private let time: (@Sendable () -> Instant)?
    private let condition = Condition()
    /// The alarms, as a binary heap with the earliest one first.
    private var heap: [Entry] = []
    private var tasks: [@Sendable () -> Void] = []
    private var isStopping = false
    private var hasEnded = false

    init(time: (@Sendable () -> Instant)? = nil) { self.time = time }

    var now: Instant { self.time?() ?? .now }
    var nanoseconds: Int64 { self.time?().nanoseconds ?? Instant.nowInNanoseconds }

    /// Starts the thread.
    ///
    /// - Returns: `false` if the system could not create a thread.
    func start() -> Bool {
        if self.time != nil { return true }
        return startThread { self.work() }
    }

    /// The number of alarms that have not fired.
    var count: Int { self.condition.withLock { self.heap.count } }

    func stop() {
        self.condition.withLock {
            self.isStopping = true
            self.condition.broadcast()
        }
    }

    /// Calls `target` at `instant`, or soon after.
    ///
    /// - Parameter session: The number of the session for which the alarm is. Sessions are not targets themselves,
    ///   because Swift counts the references to an object more slowly once there is a weak one.
    func schedule(_ target: any AlarmTarget, for session: UInt64? = nil, at instant: Instant) {
        self.condition.withLock {
            let isFirst = self.heap.first.map { instant < $0.instant } ?? true
            self.insert(Entry(instant: instant, target: target, session: session))
            if isFirst { self.condition.signal() }
        }
    }

    /// Runs a short task on the clock's thread, for callers that cannot use a pool thread. If the clock has stopped,
    /// the task runs on a new thread, because the caller waits for it.
    func perform(_ task: @escaping @Sendable () -> Void) {
        let isTaken = self.condition.withLock {
            guard !self.hasEnded else { return false }
            self.tasks.append(task)
            self.condition.signal()
            return true
        }
        if !isTaken, !startThread(task) { task() }
    }

    /// When to call ``ring()`` on a clock without a thread. This is the current time if a short task is waiting.
    var next: Instant? {
        self.condition.withLock { self.tasks.isEmpty ? self.heap.first?.instant : self.now }
    }

    /// Runs everything that is due, on a clock without a thread.
    func ring() {
        while true {
            let now = self.now
            let (tasks, alarm) = self.condition.withLock { () -> ([@Sendable () -> Void], Entry?) in
                defer { self.tasks = [] }
                let isDue = self.heap.first.map { $0.instant <= now } ?? false
                return (self.tasks, isDue ? self.removeFirst() : nil)
            }
            if tasks.isEmpty, alarm == nil { return }
            for task in tasks { task() }
            if let alarm { alarm.target?.alarm(for: alarm.session, now: now) }
        }
    }

    private func work() {
        self.condition.lock()
        while true {
            if !self.tasks.isEmpty {
                let tasks = self.tasks
                self.tasks = []
                self.condition.unlock()
                for task in tasks { task() }
                self.condition.lock()
                continue
            }
            if self.isStopping { break }
            guard let first = self.heap.first else {
                self.condition.wait()
                continue
            }
            let now = Instant.now
            if first.instant > now {
                _ = self.condition.wait(atMost: first.instant - now)
                continue
            }
            let alarm = self.removeFirst()
            self.condition.unlock()
            alarm.target?.alarm(for: alarm.session, now: now)
            self.condition.lock()
        }
        self.heap = []
        self.hasEnded = true
        self.condition.unlock()
    }

    private func insert(_ entry: Entry) {
        self.heap.append(entry)
        var child = self.heap.count - 1
        while child > 0 {
            let parent = (child - 1) / 2
            guard self.heap[child].instant < self.heap[parent].instant else { return }
            self.heap.swapAt(child, parent)
            child = parent
        }
    }

    private func removeFirst() -> Entry {
        self.heap.swapAt(0, self.heap.count - 1)
        let first = self.heap.removeLast()
        var parent = 0
        while true {
            var child = 2 * parent + 1
            guard child < self.heap.count else { return first }
            if child + 1 < self.heap.count, self.heap[child + 1].instant < self.heap[child].instant { child += 1 }
            guard self.heap[child].instant < self.heap[parent].instant else { return first }
            self.heap.swapAt(child, parent)
            parent = child
        }
    }
}
