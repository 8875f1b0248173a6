internal import CDqliteSQLite
internal import DqliteRaft

/// Decides at regular intervals whether SQLite may continue a statement, and measures how much work the statement is.
///
/// This object belongs to a connection, and only the thread that uses the connection may use it. The stop flag may be
/// set on any thread.
final class Progress {
    /// The number of virtual machine instructions between two checks. These instructions take about 3 to 5 µs.
    static let interval: Int32 = 250
    /// The amount of work, in checks, at which a statement is too long for the caller's thread.
    private static let briefWork = 80
    /// The number of pages whose reading is as much work as the instructions between two checks.
    private static let readsPerCheck = 8
    /// The same for pages that are already in SQLite's cache.
    private static let hitsPerCheck = 32
    /// The number of pages whose reading is too much work for the caller's thread.
    static let briefReads = Progress.briefWork * Progress.readsPerCheck
    /// The nanoseconds after which a statement leaves the caller's thread. Nearly all statements that take this long
    /// are stopped earlier, because of their work. This limit covers instructions that are slow for another reason.
    private static let briefDuration: Int64 = 10_000_000

    /// The amount of work, in checks, after which a statement yields to others if it continues on another
    /// thread. It takes about 10 ms.
    private static let longWork = 2500
    /// The number of checks after which a statement may have to let others run.
    private static let checksPerQuantum = 8

    /// The stop flag of the session that uses the connection.
    var stopFlag: StopFlag
    /// The message of the last ``Definition/Mistake`` in a call of a function.
    var mistake: String?
    /// The size of the page cache at which statements are interrupted, in bytes, or `nil` if it has no such limit.
    var maximumCacheSize: Int?
    /// The value of ``now`` after which statements are interrupted, or `nil` if there is none.
    var deadline: Int64?
    private let connection: OpaquePointer
    /// Returns the simulated time, or is `nil` outside of simulations.
    private let time: (@Sendable () -> Instant)?
    private var checks = 0
    /// Whether the statement was already long when it continued on the current thread.
    private var isLong = false
    /// The connection's ``pages`` when the statement began.
    private var firstPages: (hits: Int32, reads: Int32) = (0, 0)
    /// The connection's ``pages`` when the last statement ended, or `nil` if another one has begun since.
    private var lastPages: (hits: Int32, reads: Int32)?
    /// The work so far, as of the last check.
    private var work = 0
    /// The time at which the last brief statement began, in nanoseconds.
    private(set) var briefStart: Int64 = 0
    /// Whether the statement runs on the caller's thread and has to be brief.
    private var isBrief = false
    /// Whether a statement was stopped because it was too much work for the caller's thread.
    private(set) var wasCutShort = false

    /// - Parameter connection: The connection, which must exist as long as this object is used.
    init(stopFlag: StopFlag, connection: OpaquePointer, time: (@Sendable () -> Instant)?) {
        self.stopFlag = stopFlag
        self.connection = connection
        self.time = time
    }

    /// The current time in nanoseconds.
    var now: Int64 { self.time?().nanoseconds ?? Instant.nowInNanoseconds }

    /// The numbers of pages that the connection has found in its cache and read. They start again from zero at 2³¹.
    private var pages: (hits: Int32, reads: Int32) {
        var (hits, reads, highest) = (Int32(0), Int32(0), Int32(0))
        sqlite3_db_status(self.connection, SQLITE_DBSTATUS_CACHE_HIT, &hits, &highest, 0)
        sqlite3_db_status(self.connection, SQLITE_DBSTATUS_CACHE_MISS, &reads, &highest, 0)
        return (hits, reads)
    }

    /// Begins or continues to measure a statement.
    ///
    /// - Parameters:
    ///   - isBrief: Whether the statement runs on the caller's thread and has to be brief.
    ///   - isContinued: Whether the statement has already begun, on another thread.
    func begin(isBrief: Bool, isContinued: Bool = false) {
        if !isContinued {
            self.checks = 0
            self.work = 0
            self.firstPages = self.lastPages ?? self.pages
        }
        self.isLong = self.checks >= Self.longWork
        self.lastPages = nil
        self.isBrief = isBrief
        if isBrief { self.briefStart = self.now }
        self.wasCutShort = false
    }

    private func measure(_ pages: (hits: Int32, reads: Int32)) {
        let hits = Int((pages.hits &- self.firstPages.hits) & .max)
        let reads = Int((pages.reads &- self.firstPages.reads) & .max)
        self.work = self.checks + hits / Self.hitsPerCheck + reads / Self.readsPerCheck
    }

    /// Ends the measurement.
    ///
    /// - Returns: `true` if the statement was so much work that its next run should not begin on the caller's thread.
    func end() -> Bool {
        let pages = self.pages
        self.measure(pages)
        self.lastPages = pages
        return 2 * self.work >= Self.briefWork
    }

    var exceedsCacheSize: Bool {
        guard let limit = self.maximumCacheSize else { return false }
        var (size, highest): (Int32, Int32) = (0, 0)
        sqlite3_db_status(self.connection, SQLITE_DBSTATUS_CACHE_USED, &size, &highest, 0)
        return size > limit
    }

    func mayContinue() -> Bool {
        if self.stopFlag.stopsOnlyBetweenRows { return true }
        if self.stopFlag.isSet || self.exceedsCacheSize { return false }
        if let deadline = self.deadline, self.now > deadline { return false }
        self.checks += 1
        guard self.isBrief else {
            guard self.checks % Self.checksPerQuantum == 0 else { return true }
            self.stopFlag.yieldToOthers(isLong: self.isLong)
            return !self.stopFlag.isSet
        }
        self.measure(self.pages)
        if self.work < Self.briefWork, self.now - self.briefStart < Self.briefDuration { return true }
        self.wasCutShort = true
        return false
    }
}
