internal import CReplicaPager

/// The memory that SQLite has allocated for one connection.
///
/// Without ``Engine/limitMemory(to:)``, SQLite's memory is not counted, and the limits have no effect.
final class MemoryAccount {
    /// A limit that was exceeded.
    enum Limit {
        /// The limit for this account.
        case account
        /// The limit for the whole process.
        case process
    }

    private let handle: OpaquePointer?

    init() { self.handle = rp_account_create() }

    deinit { rp_account_release(self.handle) }

    /// Whether SQLite's memory is counted.
    var isActive: Bool { self.handle != nil }

    /// The size of the memory in bytes.
    var used: Int { Int(rp_account_used(self.handle)) }

    /// Sets the connection, whose patterns for LIKE and GLOB are limited from now on. See `memory_limits.h`.
    func setConnection(_ connection: OpaquePointer) { rp_account_set_connection(self.handle, connection) }

    /// Limits the memory that the connection may use from now on.
    ///
    /// - Parameters:
    ///   - growth: The number of bytes that it may allocate in addition to those that it already uses.
    ///   - total: The number of bytes that it may use.
    ///   - valueSize: The maximum size of a value in the request, in bytes.
    ///   - patternCount: See ``Statement/patternCount``.
    func limit(growth: Int, total: Int, valueSize: Int, patternCount: Int) {
        guard let handle = self.handle else { return }
        let (sum, overflows) = self.used.addingReportingOverflow(growth)
        rp_account_begin(
            handle, Int64(overflows ? total : min(total, sum)), Int64(valueSize),
            Int32(clamping: patternCount))
    }

    /// Charges the memory that SQLite allocates during `body` to this account. If the operation is stopped, SQLite gets
    /// no more memory, so that `body` ends soon.
    func charged<Result>(unlessStopped progress: Progress, _ body: () -> Result) -> Result {
        rp_account_set_stop(
            self.handle,
            { context in
                guard let context else { return false }
                return Unmanaged<Progress>.fromOpaque(context).takeUnretainedValue().stopFlag.isSet
            }, Unmanaged.passUnretained(progress).toOpaque())
        defer { rp_account_set_stop(self.handle, nil, nil) }
        return self.charged(body)
    }

    /// Returns the limit that was exceeded since the last call, or `nil` if there is none.
    func takeExceededLimit() -> Limit? {
        switch rp_account_take_hit(self.handle) {
        case RP_MEMORY_ACCOUNT: .account
        case RP_MEMORY_PROCESS: .process
        default: nil
        }
    }

    /// Charges the memory that SQLite allocates during `body` to this account.
    @inline(__always)
    func charged<Result, Failure: Error>(_ body: () throws(Failure) -> Result) throws(Failure) -> Result {
        let previous = rp_account_enter(self.handle)
        defer { _ = rp_account_enter(previous) }
        return try body()
    }
}

extension Engine {
    /// Limits the total memory that SQLite uses for the connections of all engines in this process, and enables the
    /// limits for statements and connections in ``EngineConfiguration``. SQLite 3.40 can be interrupted while it
    /// compiles a statement only after a call of this method.
    ///
    /// This method replaces SQLite's allocator, which is a global setting, so the engine does not call it. Call it at
    /// the start of a program, before anything uses SQLite.
    ///
    /// - Returns: `false` if SQLite is already in use. In that case, its memory is not limited.
    package static func limitMemory(to size: Int) -> Bool { rp_memory_install(Int64(clamping: size)) }
}
