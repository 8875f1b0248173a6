import DqliteClient
import Foundation
import NodeProcess
import TestSupport
import TortureChecks
import UntidyPrograms

/// Faults that destroy no durable data.
extension SimulatedCluster {
    /// Causes the faults of a lane, one after another, until a time.
    func inject(_ lane: [Fault.Kind], seed: UInt64, until end: Duration) async throws {
        var random = SeededRandom(seed: ~seed)
        var faults = FaultPlan(
            seed: seed, nodes: Self.numbers.count, kinds: Set(lane), damages: Self.damages,
            longest: self.plan.longestFault)
        while true {
            let now = self.run.clock.now
            let due = min(end, now + self.plan.calm * Double.random(in: 0...1, using: &random))
            // Some faults hit a node in the midst of something rare, such as a repair.
            let watches = random.once(in: 3)
            var witness: Int? { self.lastMessage.flatMap { watches && $0.time > now ? $0.number : nil } }
            while self.run.clock.now < due, witness == nil, !Task.isCancelled {
                await pause(min(due - self.run.clock.now, watches ? .milliseconds(100) : self.plan.calm))
            }
            guard self.run.clock.now < end, !Task.isCancelled else { return }
            let (fault, chosen) = (faults.fault(), witness)
            if chosen != nil { self.count(.faultAfterMessage) }
            let leader = chosen == nil && [.leader, .majority].contains(fault.target) ? await self.leader : chosen
            if try await self.inject(fault, leader: leader, &random) { self.faults[fault.kind, default: 0] += 1 }
        }
    }

    private var leader: Int? { get async { (try? await self.administration.status().leader).map { Int($0) } } }

    /// Returns at the end of a fault, or `false` if it cannot happen now.
    func inject(_ fault: Fault, leader: Int?, _ random: inout SeededRandom) async throws -> Bool {
        let wanted = self.wanted
        let leader = leader.flatMap { wanted.contains($0) ? $0 : nil } ?? random.pick(wanted)
        func nodes(_ target: Fault.Target) -> [Int] {
            target.nodes(of: wanted.count, leader: wanted.firstIndex(of: leader)).map { wanted[$0] }
        }
        self.trace("\(fault) (the nodes are \(wanted), with \(leader) as the leader)")
        switch fault {
        case .kill(let target, let down):
            for number in nodes(target) { self.kill(number) }
            await self.holding(nodes(target)) { await pause(down) }
        case .powerFailure(let target, let down):
            for number in nodes(target) { try self.losePower(number) }
            if nodes(target).count >= 3 { self.count(.powerFailureOfAll) }
            await self.holding(nodes(target)) { await pause(down) }
        case .restart(let target):
            await self.holding(nodes(target)) {
                for number in nodes(target) { await self.stop(number) }
                await pause(random.duration(upTo: self.plan.longestFault))
            }
        case .stop, .partition, .flap, .delay, .lag:
            await self.routes.inject(fault, among: wanted.map { $0 - 1 }, leader: leader - 1, run: self.run) {
                self.machines[$0 + 1]!.process?.signal(SIGSTOP)
                return self.machines[$0 + 1]!.process
            }
            // While its late messages are still arriving, another lag would leave no majority.
            if case .lag(_, let lag) = fault { await pause(lag.delay ?? .zero) }
        case .transfer: _ = try? await self.administration.transferLeadership()
        case .ambush(let target, let moment, let losesPower):
            return try await self.ambush(nodes(target)[0], at: moment, losesPower: losesPower)
        case .disk(let target, let lasting), .slowDisk(let target, let lasting), .hangingDisk(let target, let lasting):
            let space = random.pick([0, 100_000, 3_000_000, 10_000_000])
            let copiesOnWrite = random.once(in: 3)
            for number in nodes(target) {
                switch fault.kind {
                case .disk:
                    self.fillDisk(of: number, leaving: space)
                    if copiesOnWrite { SimulatedSystem.fail(.copyOnWrite, of: number, oneIn: 20) }
                case .slowDisk: SimulatedSystem.slowDisk(of: number, syncTime: .milliseconds(700))
                default: SimulatedSystem.slowDisk(of: number, syncTime: self.plan.syncTime, hangingFor: lasting)
                }
            }
            await pause(lasting)
            self.restoreDisks()
        case .failingWrites(let target, let count, let lasting):
            return await self.fail(.write, on: nodes(target), oneIn: count, for: lasting)
        case .failingSyncs(let target, let count, let lasting):
            return await self.fail(.sync, on: nodes(target), oneIn: count, for: lasting)
        case .clock(let target, let offset):
            for number in nodes(target) { SimulatedSystem.setTimeOfDay(of: number, aheadBy: offset) }
        case .storage(let lasting): try await self.disturbBackup(for: lasting, &random)
        case .release(let target):
            self.release = 3 - self.release
            for number in nodes(target) { await self.stop(number) }
        case .wipe(let target, _), .damage(let target, _), .failingReads(let target, _, _):
            return try await self.riskData(fault, on: nodes(target)[0], &random)
        case .spreadDamage, .membership: return try await self.riskData(fault, on: leader, &random)
        }
        return true
    }

    /// Ends a process while it renames or removes files, as in a snapshot or a repair.
    private func ambush(_ number: Int, at moment: Int, losesPower: Bool) async throws -> Bool {
        var rest = moment
        for _ in 0..<(self.plan.isDense ? 80 : 200) where rest > 0 {
            SimulatedSystem.pause(number, atName: rest)
            await pause(.milliseconds(50))
            rest = SimulatedSystem.pause(number, atName: 0)
        }
        guard rest == 0 else { return false }
        self.trace("node \(number) ends while it changes the name of a file")
        self.count(.ambush)
        if losesPower { try self.losePower(number) } else { self.kill(number) }
        return true
    }

    /// Lets calls of some disks fail for a time. Returns `false` if none has.
    func fail(_ call: SimulatedSystem.Call, on numbers: [Int], oneIn count: Int, for lasting: Duration) async -> Bool {
        var failures = 0
        for number in numbers {
            failures -= SimulatedSystem.fail(call, of: number, oneIn: count)
            self.machines[number]!.diskErrors += 1
        }
        self.run.causes.begin(.diskError, at: self.run.clock.now)
        await pause(lasting)
        for number in numbers {
            failures += SimulatedSystem.fail(call, of: number, oneIn: 0)
            self.machines[number]!.diskErrors -= 1
        }
        if self.machines.values.allSatisfy({ $0.diskErrors == 0 }) {
            self.run.causes.end(.diskError, at: self.run.clock.now)
        }
        self.count(call == .read ? .failedRead : call == .write ? .failedWrite : .failedSync, failures)
        return failures > 0
    }

    /// Lets the links follow the table of routes. Machine 0 has the remote clients.
    nonisolated func connectMachines() {
        let follow: @Sendable () -> Void = { [routes, plan] in
            func endpoint(_ machine: Int) -> Route.Endpoint { machine == 0 ? .clients : .node(machine - 1) }
            for from in [0] + Self.numbers {
                for to in [0] + Self.numbers {
                    let route = routes.condition(of: Route(from: endpoint(from), to: endpoint(to)))
                    SimulatedSystem.setLink(
                        from: from, to: to, isCut: route.cut != nil, delay: max(route.delay, plan.delay))
                    if route.cut == .broken { SimulatedSystem.resetConnections(from, to) }
                }
            }
        }
        follow()
        self.routes.listen(ObjectIdentifier(self), follow)
    }

    func fillDisk(of number: Int, leaving space: Int) {
        SimulatedSystem.limitDisk(of: number, toFree: space)
        self.run.causes.begin(.fullDisk, at: self.run.clock.now)
        self.machines[number]!.hasFullDisk = true
        self.machines[number]!.hadFullDisk = true
    }

    func restoreDisks() {
        self.run.causes.end(.fullDisk, at: self.run.clock.now)
        for number in Self.numbers {
            SimulatedSystem.limitDisk(of: number, toFree: nil)
            SimulatedSystem.fail(.copyOnWrite, of: number, oneIn: 0)
            SimulatedSystem.slowDisk(of: number, syncTime: self.plan.syncTime)
            self.machines[number]!.hasFullDisk = false
        }
    }

    /// Gives a node a fault that lasts while a closure runs.
    func withLastingFault(
        on number: Int, _ random: inout SeededRandom, _ body: () async throws -> Void
    ) async throws {
        // Only with large segments can a node store entries that it cannot apply.
        let choice = random.below(self.plan.hasLargeSegments ? 20 : 8)
        let fault = ["is off", "is paused", "is mute", "is deaf", "has a disk that hangs"].dropFirst(choice).first
        self.trace("node \(number) \(fault ?? "has a full disk") from now on")
        self.count(.lastingFault)
        try await self.holding([number]) {
            switch choice {
            case 0: try self.losePower(number)
            case 1: self.machines[number]!.process?.signal(SIGSTOP)
            case 2, 3:
                let others = Self.numbers.filter { $0 != number }.map { Route.Endpoint.node($0 - 1) } + [.clients]
                let own = Route.Endpoint.node(number - 1)
                _ = self.routes.cut(
                    Set(others.map { choice == 2 ? Route(from: own, to: $0) : Route(from: $0, to: own) }), .held)
            case 4: SimulatedSystem.slowDisk(of: number, syncTime: self.plan.syncTime, hangingFor: .seconds(3600))
            default: self.fillDisk(of: number, leaving: random.pick([0, 1_000_000]))
            }
            try await body()
            self.machines[number]!.process?.signal(SIGCONT)
        }
        self.routes.healAll()
        self.restoreDisks()
    }

    func offerLeadership(to number: Int) async {
        self.trace("the leadership is offered to node \(number)")
        _ = try? await self.administration.transferLeadership(to: UInt64(number))
    }

    func restartLeader(unless number: Int) async {
        guard let leader = try? await self.administration.status().leader, leader != number else { return }
        self.trace("node \(leader) restarts")
        await self.stop(Int(leader))
    }

    /// Restarts the nodes as programs that support the invented version, one after another.
    func upgrade() async {
        self.isUpgraded = true
        for number in Self.numbers where self.machines[number]!.process != nil {
            self.trace("node \(number) is upgraded")
            await self.stop(number)
            await pause(.seconds(2))
        }
    }
}
