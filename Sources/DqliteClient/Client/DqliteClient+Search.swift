import DqliteTransport
import Logging
import NIOCore
public import ServiceLifecycle

extension DqliteClient: Service {
    /// Finds the leader when a call needs it, and monitors the leader. Calls depend on this function, so keep it
    /// running for as long as you use the client.
    ///
    /// Returns when the task is canceled or a graceful shutdown begins.
    public func run() async { await cancelWhenGracefulShutdown { await self.runUntilCanceled() } }

    /// Does the same as ``run()``, but ignores a graceful shutdown.
    func runUntilCanceled() async {
        self.board.begin()
        await withDiscardingTaskGroup { group in
            await self.searchAndWatch { former in group.addTask { await self.watch(former: former) } }
        }
        self.board.end()
    }

    /// - Parameter lost: Called with each leader that the client no longer uses for new calls.
    private func searchAndWatch(lost: (LeaderConnection) -> Void) async {
        while true {
            await self.board.waitForDemand()
            if Task.isCancelled { return }
            guard let (address, link) = await self.search() else { return }
            do throws(DqliteError) {
                let leader = try await LeaderConnection(
                    on: link, address: address, database: self.configuration.database, dialer: self.dialer)
                leader.closeFuture.whenComplete { _ in self.board.forget(leader) }
                self.logger.debug("Found the leader", metadata: ["address": "\(address)"])
                self.board.publish(leader)
                await self.watch(leader)
                lost(leader)
            } catch {
                self.board.note(error)
                // If the leader cannot open the database, retrying would not help.
                if error.code == .sqlite { self.board.fail(error) }
                var random = SystemRandomNumberGenerator()
                await self.board.eventLoop.wait(
                    for: Backoff.jittered(self.configuration.pollInterval, using: &random))
            }
        }
    }

    /// Returns the leader and a connection to it, or `nil` if the task is canceled.
    private func search() async -> (DqliteAddress, ConnectionLink)? {
        var search = LeaderSearch<ConnectionLink>(
            addresses: self.board.addresses(seeds: self.configuration.seeds),
            pollInterval: self.configuration.pollInterval, policy: self.configuration.retry)
        typealias AddressEvent = (LeaderSearch<ConnectionLink>.Event, from: DqliteAddress)
        return await withTaskGroup(of: AddressEvent.self) { group in
            var found: (DqliteAddress, ConnectionLink)?
            var actions = search.begin()
            while true {
                for action in actions {
                    switch action {
                    case .connect(let address):
                        group.addTask { (await self.connect(to: address), address) }
                    case .ask(let address, let link):
                        group.addTask { (await self.ask(link, at: address), address) }
                    case .wait(let address, let duration, let number):
                        group.addTask {
                            await self.board.eventLoop.wait(for: duration)
                            return (.waited(number), address)
                        }
                    case .close(let link): link.close(DqliteError(.connectionClosed))
                    case .found(let address, let link):
                        found = (address, link)
                        group.cancelAll()
                    }
                }
                // Also collect the results of canceled tasks, because such a task may already have connected.
                guard let (event, address) = await group.next() else { return found }
                if Task.isCancelled, found == nil {
                    for case .close(let link) in search.end() { link.close(DqliteError(.connectionClosed)) }
                    group.cancelAll()
                }
                if found != nil || Task.isCancelled {
                    if case .connected(let link) = event { link.close(DqliteError(.connectionClosed)) }
                    actions = []
                } else {
                    actions = search.received(event, from: address)
                    self.board.note(search.lastError)
                }
            }
        }
    }

    private func connect(to address: DqliteAddress) async -> LeaderSearch<ConnectionLink>.Event {
        do throws(DqliteError) {
            return .connected(try await self.dialer.connect(to: address))
        } catch {
            return .failed(error)
        }
    }

    private func ask(_ link: ConnectionLink, at address: DqliteAddress) async -> LeaderSearch<ConnectionLink>.Event {
        do throws(DqliteError) {
            let timeout = self.configuration.probeTimeout
            return .responded(try await self.dialer.leader(on: link, to: address, timeout: timeout))
        } catch {
            return .failed(error)
        }
    }

    /// Monitors the leader. Returns when the leader is lost or the task is canceled.
    private func watch(_ leader: LeaderConnection) async {
        if let members = try? await leader.addresses(timeout: self.configuration.probeTimeout), !members.isEmpty {
            self.board.set(members: members)
        }
        var wasBusy = false
        while !Task.isCancelled {
            // The next search needs these addresses, and DNS may have failed together with the leader.
            for host in self.board.addresses(seeds: []).prefix(LeaderSearch<ConnectionLink>.maximumAddresses)
                .compactMap(\.host)
            {
                HostResolver.shared.remember(host)
            }
            let isLost = await self.board.waitForLoss(of: leader, atMost: self.configuration.livenessTimeout)
            if isLost { return }
            let isBusy = leader.isBusy
            defer { wasBusy = isBusy }
            if Task.isCancelled { return }
            guard isBusy, wasBusy else {
                leader.refreshAppliedIndex()
                continue
            }
            let isLeading = await self.check(leader)
            if isLeading == true { continue }
            if Task.isCancelled { return }
            if isLeading == false {
                self.logger.debug("The node is no longer the leader", metadata: ["address": "\(leader.address)"])
            }
            self.board.forget(leader)
            return
        }
    }

    /// Monitors a former leader until its last request has ended. If the node is frozen, its writes can be resolved as
    /// soon as their connection is closed.
    private func watch(former leader: LeaderConnection) async {
        while leader.hasExactlyOnceSocket, leader.isBusy, !Task.isCancelled, await self.check(leader) != nil {
            await self.board.eventLoop.wait(for: self.configuration.livenessTimeout)
        }
    }

    /// Returns whether a node is the leader. If it does not respond, closes its connections and returns `nil`.
    private func check(_ leader: LeaderConnection) async -> Bool? {
        do throws(DqliteError) {
            return try await leader.isLeading(timeout: self.configuration.livenessTimeout)
        } catch {
            if Task.isCancelled { return nil }
            self.logger.debug("The leader does not respond", metadata: ["address": "\(leader.address)"])
            self.board.note(error)
            leader.close(
                DqliteError(
                    .connectionClosed, message: "the leader did not respond to a liveness check", underlyingError: error
                ))
            return nil
        }
    }
}
