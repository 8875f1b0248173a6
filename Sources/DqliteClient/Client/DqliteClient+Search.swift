import DqliteTransport
import Logging
import NIOCore
public import ServiceLifecycle
import Synchronization

extension DqliteClient: Service {
    /// Finds the leader when a call needs it, and monitors the leader. Calls depend on this function, so keep it
    /// running for as long as you use the client.
    ///
    /// Returns when the task is canceled or a graceful shutdown begins.
    public func run() async { await cancelWhenGracefulShutdown { await self.runUntilCanceled() } }

    /// Does the same as ``run()``, but ignores a graceful shutdown.
    package func runUntilCanceled() async {
        guard self.mainDatabase == nil, self.board.begin() else {
            // There is nothing to do if this client shares the connections of another one, or is already running.
            while !Task.isCancelled { await self.board.eventLoop.wait(for: .seconds(86_400)) }
            return
        }
        // A slow store must not delay the checks of the leader.
        let (lists, members) = AsyncStream.makeStream(of: [DqliteServer].self, bufferingPolicy: .bufferingNewest(1))
        await withDiscardingTaskGroup { group in
            group.addTask { await self.updateStore(with: lists) }
            group.addTask { await self.readers.run() }
            group.addTask { await self.sharedMigrations.run() }
            await self.searchAndWatch(members) { former in group.addTask { await self.watch(former: former) } }
            members.finish()
        }
        self.board.end()
    }

    /// Fails all waiting and later calls, even if the client has never run. This does nothing if the client shares the
    /// connections of another one.
    package func shutDown() { if self.mainDatabase == nil { self.board.end() } }

    /// Receives the members of the cluster whenever the leader has listed them.
    private typealias Members = AsyncStream<[DqliteServer]>.Continuation

    /// - Parameter lost: Called with each leader that the client no longer uses for new calls.
    private func searchAndWatch(_ members: Members, lost: (MemberConnection) -> Void) async {
        var hadLeader = false
        while true {
            // An idle client keeps following its cluster, whose members could otherwise all change unnoticed.
            await self.board.waitForDemand(atMost: hadLeader ? self.configuration.refreshInterval : nil)
            if Task.isCancelled { return }
            guard let (address, link) = await self.search() else { return }
            self.dialer.roundTrip.reset(to: link.lastAnswer.withLock { $0.time })
            do throws(DqliteError) {
                let leader = try await MemberConnection(
                    on: link, address: address, database: self.configuration.database, dialer: self.dialer)
                leader.whenLost { self.board.forget(leader) }
                self.logger.debug("Found the leader", metadata: ["address": "\(address)"])
                self.dialer.floor.foundLeader(servingLocalReads: leader.servesLocalReads)
                self.board.publish(leader)
                hadLeader = true
                await self.watch(leader, members)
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

    /// The result of one of the tasks of a search.
    private enum Finding: Sendable {
        case event(LeaderSearch<ConnectionLink>.Event, from: DqliteAddress)
        case stored([DqliteAddress])
    }

    /// Returns the leader and a connection to it, or `nil` if the task is canceled.
    private func search() async -> (DqliteAddress, ConnectionLink)? {
        var search = LeaderSearch<ConnectionLink>(
            addresses: self.board.addresses(seeds: self.configuration.seeds),
            pollInterval: self.configuration.pollInterval, policy: self.configuration.retry)
        let (first, longest) = (self.dialer.configuration.connectTimeout, self.configuration.connection.connectTimeout)
        return await withTaskGroup(of: Finding.self) { group in
            if self.store != nil {
                group.addTask { .stored(await self.storedAddresses()) }
            }
            var found: (DqliteAddress, ConnectionLink)?
            var actions = search.begin()
            while true {
                for action in actions {
                    switch action {
                    case .connect(let address):
                        let timeout: Duration = search.timeout(for: address, first: first, longest: longest)
                        group.addTask { await self.probe(address, on: nil, timeout: timeout) }
                    case .ask(let address, let link):
                        let timeout: Duration = search.timeout(for: address, first: first, longest: longest)
                        group.addTask { await self.probe(address, on: link, timeout: timeout) }
                    case .wait(let address, let duration, let number):
                        group.addTask {
                            await self.board.eventLoop.wait(for: duration)
                            return .event(.waited(number), from: address)
                        }
                    case .close(let link): link.close(DqliteError(.connectionClosed))
                    case .found(let address, let link):
                        found = (address, link)
                        group.cancelAll()
                    }
                }
                // Also collect the results of canceled tasks, because such a task may already have connected.
                guard let finding = await group.next() else { return found }
                if Task.isCancelled, found == nil {
                    for case .close(let link) in search.end() { link.close(DqliteError(.connectionClosed)) }
                    group.cancelAll()
                }
                actions = []
                switch finding {
                case _ where found != nil || Task.isCancelled:
                    if case .event(.connected(let link), _) = finding { link.close(DqliteError(.connectionClosed)) }
                case .event(let event, let address):
                    actions = search.received(event, from: address)
                    self.board.note(search.lastError)
                case .stored(let addresses):
                    actions = addresses.compactMap { search.add($0) }
                    // Another program may update the store.
                    group.addTask {
                        await self.board.eventLoop.wait(for: self.configuration.refreshInterval)
                        return .stored(Task.isCancelled ? [] : await self.storedAddresses())
                    }
                }
            }
        }
    }

    /// Asks a node for the leader, or connects to it if `link` is `nil`.
    private func probe(_ address: DqliteAddress, on link: ConnectionLink?, timeout: Duration) async -> Finding {
        let deadline: NIODeadline = self.now + TimeAmount(clamping: timeout)
        do throws(DqliteError) {
            guard let link else {
                return .event(.connected(try await self.dialer.connect(to: address, timeout: timeout)), from: address)
            }
            let leader: DqliteAddress? = try await self.dialer.leader(on: link, to: address, timeout: timeout)
            self.board.note(waitReason: link.lastAnswer.withLock { $0.waitReason }, of: address)
            return .event(.responded(leader), from: address)
        } catch {
            self.board.note(waitReason: "", of: address)
            guard self.now >= deadline else { return .event(.failed(error), from: address) }
            let reason: String =
                "\(address) did not respond within \(timeout); the limit grows from probeTimeout to connectTimeout"
            let late = DqliteError(error.code, reason: reason, underlyingError: error.underlyingError)
            return .event(.timedOut(late), from: address)
        }
    }

    /// Monitors the leader. Returns when the leader is lost or the task is canceled.
    private func watch(_ leader: MemberConnection, _ members: Members) async {
        var wasBusy = false
        var nextRefresh = self.now
        while !Task.isCancelled {
            if self.now >= nextRefresh {
                nextRefresh = self.now + TimeAmount(clamping: self.configuration.refreshInterval)
                let (start, timeout) = (self.now, self.dialer.configuration.connectTimeout)
                // After an error, the known members stay until the next refresh.
                if let servers = try? await leader.servers(timeout: timeout), !servers.isEmpty {
                    self.dialer.roundTrip.note(self.now - start)
                    self.board.set(servers)
                    members.yield(servers)
                }
            }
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
            // Only calls that stay in flight need a liveness check, because a frozen leader would keep them waiting
            // until their timeouts. So check only if the connection was busy at two looks in a row.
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
    private func watch(former leader: MemberConnection) async {
        while leader.hasExactlyOnceSocket, leader.isBusy, !Task.isCancelled, await self.check(leader) != nil {
            await self.board.eventLoop.wait(for: self.configuration.livenessTimeout)
        }
    }

    /// Returns whether a node is the leader. If it does not respond, closes its connections and returns `nil`.
    private func check(_ leader: MemberConnection) async -> Bool? {
        let timeout: Duration = self.dialer.roundTrip.stretching(self.configuration.livenessTimeout)
        do throws(DqliteError) {
            return try await self.isLeading(leader, timeout: timeout)
        } catch {
            if Task.isCancelled { return nil }
            if error.code == .deadlineExceeded, leader.timeUntilSilent(for: timeout) != nil { return true }
            // The check can fail only because open results have used up the requests that a connection may have. That
            // says nothing against the leader.
            if error.reaction(of: .call) == .retry { return true }
            self.logger.debug("The leader does not respond", metadata: ["address": "\(leader.address)"])
            self.board.note(error)
            let reason: String =
                error.code == .deadlineExceeded
                ? "the leader did not respond to a liveness check within livenessTimeout"
                : "the leader has stopped, or cannot be reached"
            leader.close(DqliteError(.connectionClosed, reason: reason, underlyingError: error))
            return nil
        }
    }

    /// Asks a node whether it is the leader. A node that is only slow gets up to ten times the usual time, as long as
    /// the other members follow it. Closing its connections would only roll back healthy transactions.
    private func isLeading(_ leader: MemberConnection, timeout: Duration) async throws(DqliteError) -> Bool {
        let result = await withTaskGroup(of: Result<Bool, DqliteError>.self) { group in
            let limit = min(timeout, .seconds(86_400)) * 10
            group.addTask { await .of { () throws(DqliteError) in try await leader.isLeading(timeout: limit) } }
            group.addTask {
                await self.board.eventLoop.wait(for: timeout)
                // On a slow link, the check waits behind a large request or response (rule 73).
                while !Task.isCancelled, let rest = leader.timeUntilSilent(for: timeout) {
                    await self.board.eventLoop.wait(for: rest)
                }
                while !Task.isCancelled, await self.isFollowed(leader.advertisedAddress) {
                    await self.board.eventLoop.wait(for: self.configuration.pollInterval * 2)
                }
                return .failure(DqliteError(.deadlineExceeded, reason: "the leader did not respond in time"))
            }
            defer { group.cancelAll() }
            return await group.next()
        }
        return try result?.get() ?? false
    }

    /// Returns `true` if the first other member that responds names this address as the leader.
    private func isFollowed(_ leader: DqliteAddress) async -> Bool {
        await withTaskGroup(of: Bool?.self) { group in
            for address in self.board.voters where address != leader {
                group.addTask {
                    // Ignore a member that cannot be reached.
                    guard let link = try? await self.dialer.connect(to: address) else { return nil }
                    defer { link.close(DqliteError(.connectionClosed)) }
                    let timeout: Duration = self.dialer.configuration.connectTimeout
                    // Also ignore a member that does not respond.
                    return try? await self.dialer.leader(on: link, timeout: timeout) == leader
                }
            }
            defer { group.cancelAll() }
            for await case let answer? in group { return answer }
            return false
        }
    }
}
