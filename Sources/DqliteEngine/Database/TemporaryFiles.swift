internal import CReplicaPager

/// The total size of SQLite's temporary files, which is limited for the whole engine.
///
/// @unchecked: the pointer never changes, and the pager's functions may be called from any thread.
final class TemporaryFiles: @unchecked Sendable {
    /// The pager's quota, or `nil` if there was no memory for it.
    let quota: OpaquePointer?

    /// Whether a statement may exceed the limit by twice the size of its database.
    let growsWithDatabase: Bool

    /// - Parameter space: Provides the disk space for these files, and for the spill files of open transactions.
    init(limit: Int, growsWithDatabase: Bool = false, space: SpaceLedger) {
        // Leave room for the growth.
        self.quota = rp_quota_create(Int64(min(limit, .max / 2)))
        self.growsWithDatabase = growsWithDatabase
        guard let quota else { return }
        let disk = rp_disk(
            context: Unmanaged.passRetained(space).toOpaque(),
            reserve: { context, size in
                let space = Unmanaged<SpaceLedger>.fromOpaque(context!).takeUnretainedValue()
                return (try? space.reserve(Int(size))).map { Unmanaged.passRetained($0).toOpaque() }
            }, release: { Unmanaged<AnyObject>.fromOpaque($0!).release() })
        rp_quota_set_disk(quota, disk)
    }

    deinit { rp_quota_release(self.quota) }

    /// The current size in bytes.
    var size: Int { self.quota.map { Int(rp_quota_used($0)) } ?? 0 }

    /// Returns `true` if a write on this thread has exceeded the limit since the last call.
    static func takeLimitHit() -> Bool { rp_quota_take_hit() }
}
