import DqliteClient
import Foundation
import NodeProcess
import TestSupport
import TortureChecks

/// Faults that destroy no durable data.
extension SimulatedCluster {
    /// Causes faults of one kind, one after another, until a time.
    func inject(_ lane: SimulationPlan.Lane, seed: UInt64, until end: Duration) async throws {
        var random = SeededRandom(seed: seed)
        while true {
            await pause(min(end - self.run.clock.now, self.plan.calm * Double.random(in: 0...1, using: &random)))
            guard self.run.clock.now < end, !Task.isCancelled else { return }
            let some = await self.someMachines(&random)
            switch lane {
            case .processes: try await self.disturbProcesses(some, &random)
            case .ambushes: try await self.ambush(some[0], &random)
            case .network: await self.disturbNetwork(some, &random)
            case .lags: await self.lag(Lag(using: &random), at: await self.someMachines(&random, leader: 8)[0])
            case .disks: await self.disturbDisks(some, &random)
            case .data: try await self.riskData(&random, until: end)
            case .clocks: self.setWrongTime(on: some, &random)
            case .backups: try await self.disturbBackup(&random)
            case .transfers:
                self.trace("the leadership is transferred")
                _ = try? await self.administration.transferLeadership()
            }
        }
    }

    /// Returns usually one machine, which is that of the leader in at least `leader` of ten calls.
    private func someMachines(_ random: inout SeededRandom, leader share: Int = 3) async -> [Int] {
        let (choice, all) = (random.below(10), self.wanted.shuffled(using: &random))
        if choice < share, let leader = try? await self.administration.status().leader { return [Int(leader)] }
        return Array(all.prefix(choice < 7 ? 1 : choice < 8 ? 2 : all.count))
    }

    private func disturbProcesses(_ numbers: [Int], _ random: inout SeededRandom) async throws {
        let (duration, choice) = (random.duration(upTo: .seconds(20)), random.below(8))
        let action = choice < 2 ? "killed" : choice < 5 ? "turned off" : choice < 7 ? "stopped" : "paused"
        self.trace("nodes \(numbers) are \(action) for \(duration.text)")
        try await self.holding(numbers) {
            switch choice {
            case ..<2: for number in numbers { self.kill(number) }
            case ..<5:
                for number in numbers { try self.losePower(number) }
                if numbers.count >= 3 { self.count(.powerFailureOfAll) }
            case ..<7: for number in numbers { await self.stop(number) }
            default:
                self.run.faultEnd = self.run.clock.now + duration
                for number in numbers { self.machines[number]!.process?.signal(SIGSTOP) }
            }
            await pause(duration)
            for number in numbers { self.machines[number]!.process?.signal(SIGCONT) }
        }
    }

    /// Ends a process while it renames or removes files, as in a snapshot or a repair.
    private func ambush(_ number: Int, _ random: inout SeededRandom) async throws {
        var rest = 1 + random.below(random.pick([4, 30]))
        for _ in 0..<200 where rest > 0 {
            SimulatedSystem.pause(number, atName: rest)
            await pause(.milliseconds(50))
            rest = SimulatedSystem.pause(number, atName: 0)
        }
        guard rest == 0 else { return }
        self.trace("node \(number) ends while it changes the name of a file")
        self.count(.ambush)
        if random.once(in: 2) { self.kill(number) } else { try self.losePower(number) }
    }

    private func disturbNetwork(_ numbers: [Int], _ random: inout SeededRandom) async {
        // Machine 0 has the remote clients.
        let others = ([0] + Self.numbers).filter { !numbers.contains($0) && random.chance(80) }
        let (duration, choice) = (random.duration(upTo: .seconds(20)), random.below(6))
        let action = ["cut", "cut", "mute", "deaf", "slow", "reset"][choice]
        self.trace("the links of nodes \(numbers) with \(others) are \(action) for \(duration.text)")
        let delay = choice == 4 ? random.duration(upTo: .seconds(2)) : self.plan.delay
        for one in numbers {
            for other in others {
                SimulatedSystem.setLink(from: one, to: other, isCut: choice <= 2, delay: delay)
                SimulatedSystem.setLink(from: other, to: one, isCut: choice < 2 || choice == 3, delay: delay)
                if choice == 5 { SimulatedSystem.resetConnections(one, other) }
            }
        }
        await pause(duration)
        self.restoreNetwork()
    }

    private func lag(_ lag: Lag, at number: Int) async {
        self.trace("node \(number) lags: \(lag)")
        let end = self.run.clock.now + lag.lasting
        self.run.faultEnd = end
        for other in Self.numbers where other != number {
            let (from, to) = lag.isInward ? (other, number) : (number, other)
            SimulatedSystem.setLink(from: from, to: to, isCut: lag.delay == nil, delay: lag.delay ?? self.plan.delay)
        }
        await pause(lag.suspension ?? .zero)
        if lag.suspension != nil { self.machines[number]!.process?.signal(SIGSTOP) }
        await pause(end - self.run.clock.now)
        self.machines[number]!.process?.signal(SIGCONT)
        await pause(.milliseconds(10))
        self.restoreNetwork()
        // While its late messages are still arriving, another lag would leave no majority.
        await pause(lag.delay ?? .zero)
    }

    func restoreNetwork() {
        for one in [0] + Self.numbers {
            for other in [0] + Self.numbers {
                SimulatedSystem.setLink(from: one, to: other, isCut: false, delay: self.plan.delay)
            }
        }
    }

    private func disturbDisks(_ numbers: [Int], _ random: inout SeededRandom) async {
        let (duration, choice) = (random.duration(upTo: .seconds(30)), random.below(4))
        let space = random.pick([0, 100_000, 3_000_000, 10_000_000])
        let action = choice < 2 ? "have \(space) bytes free" : choice < 3 ? "are slow" : "hang"
        self.trace("the disks of nodes \(numbers) \(action) for \(duration.text)")
        for number in numbers {
            switch choice {
            case ..<2: self.fillDisk(of: number, leaving: space)
            case 2: SimulatedSystem.slowDisk(of: number, syncTime: .milliseconds(700))
            default: SimulatedSystem.slowDisk(of: number, syncTime: self.plan.syncTime, hangingFor: duration)
            }
        }
        await pause(duration)
        self.restoreDisks()
    }

    func fillDisk(of number: Int, leaving space: Int) {
        SimulatedSystem.limitDisk(of: number, toFree: space)
        self.machines[number]!.hasFullDisk = true
        self.machines[number]!.mayFail = true
    }

    func restoreDisks() {
        for number in Self.numbers {
            SimulatedSystem.limitDisk(of: number, toFree: nil)
            SimulatedSystem.slowDisk(of: number, syncTime: self.plan.syncTime)
            self.machines[number]!.hasFullDisk = false
        }
    }

    /// Gives a node a fault that lasts while a closure runs.
    func withLastingFault(
        on number: Int, turningOff: Bool, _ random: inout SeededRandom, _ body: () async throws -> Void
    ) async throws {
        // Only with large segments can a node store entries that it cannot apply.
        let choice = turningOff ? 0 : random.below(self.plan.hasLargeSegments ? 20 : 8)
        let fault = ["is off", "is paused", "is mute", "is deaf", "has a disk that hangs"].dropFirst(choice).first
        self.trace("node \(number) \(fault ?? "has a full disk") from now on")
        self.count(.lastingFault)
        try await self.holding([number]) {
            switch choice {
            case 0: try self.losePower(number)
            case 1: self.machines[number]!.process?.signal(SIGSTOP)
            case 2, 3:
                for other in [0] + Self.numbers where other != number {
                    let (from, to) = choice == 2 ? (number, other) : (other, number)
                    SimulatedSystem.setLink(from: from, to: to, isCut: true, delay: self.plan.delay)
                }
            case 4: SimulatedSystem.slowDisk(of: number, syncTime: self.plan.syncTime, hangingFor: .seconds(3600))
            default: self.fillDisk(of: number, leaving: random.pick([0, 1_000_000]))
            }
            try await body()
            self.machines[number]!.process?.signal(SIGCONT)
        }
        self.restoreNetwork()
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

    /// Restarts the nodes with the newest version, one after another.
    func upgrade() async {
        self.isUpgraded = true
        for number in Self.numbers where self.machines[number]!.process != nil {
            self.trace("node \(number) is upgraded")
            await self.stop(number)
            await pause(.seconds(2))
        }
    }
}
