import DqliteLog
import DqliteNode
import DqliteRaft
import NIOCore

/// Checkpoints: record the intent, write the pages, sync the file, record that the checkpoint is done, and truncate the
/// log (rules 2, 22, and 23).
extension ModelDatabase {
    func checkpointLater(_ interval: VirtualTime) {
        self.node.after(.microseconds(interval.microseconds / 2)...interval) {
            self.startCheckpoint()
            self.checkpointLater(interval)
        }
    }

    private func startCheckpoint() {
        guard !self.isCheckpointing, !self.node.isEnding, self.isOpen, !self.node.isBusy(.file) else { return }
        let target = min(self.view.applied, self.node.driver.durableIndex)
        guard target > self.checkpoint.done else { return }
        let images = self.view.images(through: target)
        self.isCheckpointing = true
        self.cluster.checks.count("checkpoints")
        let generation = self.generation
        let write = { self.writePages(images[...], through: target, generation) }
        if self.cluster.defect == .pagesBeforeIntent { write() }
        self.saveCheckpoint(
            CheckpointProgress(intent: max(target, self.checkpoint.intent), done: self.checkpoint.done), generation
        ) {
            if self.cluster.defect != .pagesBeforeIntent { write() }
        }
    }

    /// Writes a checkpoint record to the log.
    private func saveCheckpoint(_ checkpoint: CheckpointProgress, _ generation: Int, then: @escaping () -> Void) {
        self.checkpoint.intent = max(self.checkpoint.intent, checkpoint.intent)
        self.node.storage.submit { log, ticket throws(LogError) in
            try log.saveCheckpoint(of: DatabaseFiles.database, checkpoint, ticket: ticket)
        } completion: { result in
            guard self.generation == generation else { return }
            switch result {
            case .success:
                self.checkpoint = checkpoint
                then()
            case .failure(.noSpace), .failure(.notPrepared): self.isCheckpointing = false
            case .failure(let error): self.node.fail("\(error)")
            }
        }
    }

    private func writePages(
        _ images: ArraySlice<(number: Int, page: Page)>, through target: LogIndex, _ generation: Int
    ) {
        guard self.generation == generation else { return }
        guard let (number, page) = images.first else { return self.syncPages(through: target, generation) }
        self.node.work(on: .file) {
            Result { try self.files.write(page.bytes, at: number * Page.size) }
        } then: { result in
            guard case .success = result else { return self.node.fail("cannot write the database") }
            self.writePages(images.dropFirst(), through: target, generation)
        }
    }

    private func syncPages(through target: LogIndex, _ generation: Int) {
        let checkpoint = CheckpointProgress(intent: max(target, self.checkpoint.intent), done: target)
        if self.cluster.defect == .doneBeforeSync {
            return self.saveCheckpoint(checkpoint, generation) { self.done(through: target) }
        }
        self.node.work(on: .file) {
            Result { try self.files.sync() }
        } then: { result in
            guard case .success = result else { return self.node.fail("cannot write the database") }
            guard self.generation == generation else { return }
            self.saveCheckpoint(checkpoint, generation) { self.done(through: target) }
        }
    }

    private func done(through target: LogIndex) {
        self.view.saved(through: target)
        self.isCheckpointing = false
        self.node.driver.release(through: target)
    }

    // MARK: Snapshots

    func beginSnapshot() -> (start: LogIndex, source: any SnapshotSource)? {
        self.isClosed ? nil : (self.checkpoint.done, ModelSnapshotSource(of: self))
    }
}

/// Reads a model's file for a snapshot.
///
/// `@unchecked Sendable`: A simulation runs one event at a time.
private final class ModelSnapshotSource: SnapshotSource, @unchecked Sendable {
    private let database: ModelDatabase
    /// The position in the file, or `nil` before the first piece.
    private var offset: Int?
    private var intent: LogIndex?

    init(of database: ModelDatabase) { self.database = database }

    var size: Int { self.database.plan.shape.pageCount * Page.size }

    func next(maximumSize: Int) throws(SnapshotError) -> SnapshotPiece {
        if let intent = self.intent { return .end(newestIntent: intent) }
        guard let offset = self.offset else {
            self.offset = 0
            return .file(name: DatabaseFiles.database, size: self.size)
        }
        guard offset < self.size else {
            self.intent = self.database.checkpoint.intent
            return .fileEnd(intent: self.database.checkpoint.intent)
        }
        let range = offset..<min(offset + maximumSize, self.size)
        self.offset = range.upperBound
        guard let bytes = try? self.database.files.read(range) else {
            throw SnapshotError(.engine, "cannot read the database")
        }
        return .bytes(ByteBuffer(bytes: bytes))
    }
}
