import DqliteEngine
import DqliteLog
import DqliteProtocol
import DqliteRaft
import DqliteWire
import NIOCore
import Synchronization

/// Decides which copies this node gives away or gives up, and transfers single databases as snapshots (rule 45).
struct ReplicaTransfers: Sendable {
    let member: Membership
    let data: LocalData
    let repairs: DatabaseRepairs

    /// See ``SnapshotMember/beginSnapshot(keepEntries:)``.
    func beginSnapshot(keepEntries: (LogIndex) -> Void) throws -> (start: LogIndex, source: any SnapshotSource) {
        guard let engine = self.data.engines.engine else { throw SnapshotError(.cancelled, "the engine is closed") }
        // The receiver would agree with this node, and the two could outvote the right copy (rule 45).
        if self.member.state.current.isDisputed || self.member.driver.awaitsComparison.load(ordering: .relaxed) {
            throw SnapshotError(.cancelled, "this node's data differs from another copy, or was not compared yet")
        }
        let logStart: LogIndex = self.data.log.firstIndex.previous
        let copy = try engine.beginRaftSnapshot(reportingLossesWith: logStart, keepEntries: keepEntries)
        return (copy.start, EngineSnapshotSource(copy))
    }

    /// Receives a member's copy of a database into a folder.
    ///
    /// - Throws: ``DatabaseRepair/NoUsableCopy`` if the copy starts too early, and ``SnapshotError`` otherwise.
    func fetchDatabase(
        _ key: DatabaseKey, from node: NodeID, into folder: DataDirectory, startingAtOrAfter oldest: LogIndex,
        space: SpaceLedger
    ) async throws -> SnapshotInstallation {
        let accept = { @Sendable (offer: SnapshotOffer, decision: EventLoopPromise<Void>) in
            guard offer.metadata.index >= oldest else {
                let text = "it ends at entry \(offer.metadata.index), and the log begins after entry \(oldest)"
                return decision.fail(SnapshotError(.rejected, text))
            }
            decision.succeed(())
        }
        var settings = SnapshotSettings()
        settings.maximumDatabases = 1
        let request = ByteBuffer(bytes: try FetchDatabase(name: key.name).dqliteBytes())
        do {
            guard let connection = try? self.member.connect(to: node) else { throw ChannelError.operationUnsupported }
            let channel = try await connection.get()
            let received = channel.eventLoop.flatSubmit { self.member.greeter.greet(channel, expecting: node.rawValue) }
                .flatMap { [settings] channel in
                    let promise = channel.eventLoop.makePromise(of: SnapshotInstallation.self)
                    let receiver = SnapshotReceiver(directory: folder, settings: settings, space: space, accept: accept)
                    {
                        promise.completeWith($0.mapError { $0 })
                    }
                    do { try channel.pipeline.syncOperations.addHandler(receiver) } catch { promise.fail(error) }
                    channel.writeAndFlush(request, promise: nil)
                    return promise.futureResult
                }
            return try await withTaskCancellationHandler {
                try await received.get()
            } onCancel: {
                channel.close(promise: nil)
            }
        } catch let error as SnapshotError {
            throw error.code == .rejected ? DatabaseRepair.NoUsableCopy(reason: error.message) : error
        } catch {
            throw SnapshotError(.connection, "cannot connect: \(error)")
        }
    }

    /// Returns the handler for a connection on which an admitted node asks for a database. Any node but a member
    /// learns only that there is no copy for it.
    func databaseSender(to node: NodeID) -> (any ChannelHandler)? {
        FetchHandler { name throws(SnapshotError) in
            guard let engine = self.data.engines.engine, !self.member.driver.awaitsComparison.load(ordering: .relaxed)
            else {
                throw SnapshotError(.rejected, "the node is not ready")
            }
            guard self.repairs.beginSending(to: node) else {
                throw SnapshotError(.limit, "the node sends too many databases")
            }
            do throws(EngineError) {
                try Engine.checkFileName(name)
                let key = DatabaseKey(name)
                return try engine.beginRaftSnapshot(of: key, withholding: self.withholds(key, from: node))
            } catch {
                self.repairs.endSending(to: node)
                throw SnapshotError(.engine, error.message)
            }
        } ended: {
            self.repairs.endSending(to: node)
        }
    }

    private func withholds(_ key: DatabaseKey, from node: NodeID) -> Bool {
        // The receiver of a disputed copy would agree with this node, and the two could outvote the right one.
        self.member.driver.view.configuration[node] == nil || self.member.state.current.disputedDatabases.contains(key)
    }

    /// Decides whether this node accepts a Raft snapshot whose sender has lost a database, and throws if it does not.
    ///
    /// Installing the snapshot would destroy this node's good replica. So it refuses until the sender has fetched that
    /// replica. If the sender cannot use it, this node refuses only until the other members have had time to fetch it,
    /// because it could otherwise never catch up.
    func checkLoss(of key: DatabaseKey, on sender: NodeID, oldestUsableCopy: LogIndex) throws(SnapshotError) {
        guard let engine = self.data.engines.engine else { throw SnapshotError(.cancelled, "the engine is closed") }
        guard let reach = engine.reach(ofCopy: key) else { return }
        let isUsable = reach >= oldestUsableCopy && !self.withholds(key, from: sender)
        guard isUsable || !self.repairs.hasOfferedCopies(at: self.member.driver.appliedIndex) else { return }
        throw SnapshotError(
            .rejected,
            "node \(self.member.id) keeps its good copy of the database \"\(key)\", which node \(sender) lacks")
    }
}
