/// The checkpoint progress of a database, as the log records it.
public struct CheckpointProgress: Hashable, Sendable {
    /// The index of the newest entry whose pages a checkpoint may have written to the database file.
    public var intent: LogIndex
    /// The index up to which the database file is complete and synced.
    public var done: LogIndex
    /// Whether the file has content, so that it is lost if it is missing. The file of an empty or deleted database may
    /// be removed at any time.
    public var needsFile: Bool

    public init(intent: LogIndex = .zero, done: LogIndex = .zero, needsFile: Bool = false) {
        self.intent = intent
        self.done = done
        self.needsFile = needsFile
    }
}
