import DqliteEngine
import DqliteProtocol
import DqliteRaft
import DqliteWire
import NIOCore
import Synchronization

/// Transfers one database between two members, with the messages of a snapshot (rule 45).
extension Member {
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
            guard let address = self.transport.address(of: node) else { throw ChannelError.operationUnsupported }
            let channel = try await self.configuration.peerDialing(address, self.configuration.eventLoops.next()).get()
            let received = channel.eventLoop.flatSubmit { self.greeter.greet(channel, expecting: node.rawValue) }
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
            guard let engine = self.engines.engine, !self.driver.awaitsComparison.load(ordering: .relaxed) else {
                throw SnapshotError(.rejected, "the node is not ready")
            }
            guard self.repairs.beginSending(to: node) else {
                throw SnapshotError(.limit, "the node sends too many databases")
            }
            do throws(EngineError) {
                try Engine.checkFileName(name)
                let key = DatabaseKey(name)
                return try engine.beginCopy(of: key, withholding: self.withholds(key, from: node))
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
        self.driver.view.configuration[node] == nil || self.repairs.disputed.contains(key)
    }

    /// Keeps a good copy until the sender has fetched it. If the sender cannot use it, keeps it only until the other
    /// members have had their turn, because this node could otherwise never catch up.
    func checkLoss(of key: DatabaseKey, on sender: NodeID, oldestUsableCopy: LogIndex) throws(SnapshotError) {
        guard let engine = self.engines.engine else { throw SnapshotError(.cancelled, "the engine is closed") }
        guard let reach = engine.reach(ofCopy: key) else { return }
        let isUsable = reach >= oldestUsableCopy && !self.withholds(key, from: sender)
        guard isUsable || !self.repairs.hasOfferedCopies(at: self.driver.appliedIndex) else { return }
        throw SnapshotError(
            .rejected, "node \(self.id) keeps its good copy of the database \"\(key)\", which node \(sender) lacks")
    }
}
