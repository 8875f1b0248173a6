import DqliteLog
import DqliteNode
import DqliteRaft
import LogSimulation
import NIOCore

/// The threads, disks, and connections of the node's `Snapshots` (rule 25). Received files are in a real directory, and
/// survive every crash. They move to the simulated disk when the installation syncs their new names.
extension Node: SnapshotMember {
    /// Starts work as an event, or on a fiber if it blocks.
    private struct Threads: SnapshotThreads {
        unowned let node: Node
        let blocks: Bool

        var isClosed: Bool { !self.node.isAlive }
        func join(interrupt: () -> Void) {}

        func start(_ body: @escaping @Sendable () -> Void) -> Bool {
            self.node.after(.zero...(.milliseconds(1))) { [node] in
                guard self.blocks else { return body() }
                node.installer = Fiber(body)
                node.installer?.start { node.installer = nil }
            }
            return true
        }
    }

    func makeSnapshots() -> Snapshots {
        var settings = SnapshotSettings()
        (settings.chunkSize, settings.timeout) = (self.plan.usesEngine ? 4 * 4096 : 5 * Page.size, .seconds(2))
        return Snapshots(
            settings: settings, senders: Threads(node: self, blocks: false),
            installers: Threads(node: self, blocks: true), disk: self.connections.diskThreads
        ) { [unowned self] step throws(SnapshotError) in try self.take(step) }
    }

    func finishInstallation() throws {
        // With this defect, a crash leaves a mixture of the old and the new state.
        if self.cluster.defect == .snapshotWithoutRecord { self.host.directory.loseInstallation() }
        do {
            try SnapshotInstallation.finish(in: self.directory, log: self.storage) { step throws(SnapshotError) in
                try self.take(step)
            }
        } catch {
            throw self.storage.lastError ?? error
        }
    }

    /// Lets time pass, or the power fail, before a step of a reception or an installation.
    private func take(_ step: InstallationStep) throws(SnapshotError) {
        let hasWaited = Fiber.current.map { $0.wait { self.work(on: .installation, {}, then: $0) } != nil } ?? true
        guard hasWaited, self.host.files.disk.takeStep() == .done else { throw SnapshotError(.disk, "it has crashed") }
        switch step {
        case .writeFile where self.host.freeSpace == 0: throw SnapshotError(.disk, "the disk is full")
        case .syncCommit: self.cluster.checks.count("snapshots received")
        case .syncMoves: (self.host.files.disk.files, self.host.unreadableDatabases) = (self.host.directory.files, [])
        default: break
        }
    }

    var greeter: Greeter { self.connections.greeter }

    func beginSnapshot(keepEntries: (LogIndex) -> Void) throws -> (start: LogIndex, source: any SnapshotSource) {
        guard !self.hasDamagedModel, let snapshot = self.database.beginSnapshot() else {
            throw SnapshotError(.engine, "the database is closed or damaged")
        }
        self.cluster.checks.count("snapshots offered")
        keepEntries(snapshot.start)
        return snapshot
    }

    func connect(to node: NodeID) -> EventLoopFuture<any Channel> {
        self.connections.dial(self.connections.transport.address(of: node) ?? "")
    }

    func closeEngine() {
        self.database.close()
        // A real node would have waited for these writes under its locks.
        while self.isBusy(.file) || self.isBusy(.term), self.isAlive {
            Fiber.current?.wait { done in self.after(.milliseconds(1)) { done(()) } }
        }
    }

    func openEngine(applied: LogIndex) throws -> any ApplierEngine {
        self.cluster.checks.count("snapshots installed")
        if self.storage.log.newestIntent > applied { self.cluster.checks.count("snapshots with newer files") }
        self.after(.zero) { self.database.check() }
        do {
            return try self.database.open(applied: applied)
        } catch {
            self.fail("cannot open the database: \(error)")
            throw error
        }
    }
}
