/// The sizes and limits of a log, in bytes.
package struct LogConfiguration: Hashable, Sendable {
    /// The size of a segment. If a batch does not fit, its segment is larger.
    package var segmentSize = 64 << 20
    /// The maximum size of a batch. It must be less than 4 GiB.
    package var maximumBatchSize = 256 << 20
    /// The maximum size of all batches that wait to be written. A larger batch is accepted if nothing else is waiting.
    package var maximumQueuedSize = 64 << 20
    /// The size up to which durable entries stay in memory, so that reading new entries does not access the disk.
    package var recentEntriesSize = 16 << 20
    /// The limit for the total size of all segments. Above this limit, the log removes old entries even if followers or
    /// snapshots still need them.
    package var maximumLogSize = 1 << 30
    /// Whether the log allocates nothing ahead until ``Log/limitAllocations(_:)``. Before that, nobody knows how much
    /// space the stored entries need.
    package var awaitsAllocationLimit = false

    package init() {}

    /// The space at the end of a segment that commands must leave free. It allows the log to record a checkpoint on a
    /// full disk, after which old segments can be removed.
    var reserve: Int { min(self.segmentSize / 8, 64 << 10) }

    /// The further space that a leader leaves free unless a command frees disk space, as a deletion does.
    package var deletionReserve: Int { min(self.segmentSize / 8, 256 << 10) }
}
