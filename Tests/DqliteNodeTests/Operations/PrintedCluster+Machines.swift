import Foundation
import NIOCore
import Testing

/// Faults of the machines, which need the simulated system.
extension PrintedCluster {
    private static func function<Function>(_ name: String) -> Function {
        unsafeBitCast(dlsym(dlopen(nil, RTLD_NOW), name), to: Function.self)
    }

    /// Commands run on the simulated machines with the lowest numbers.
    private static func number(_ machine: Int) -> CInt { CInt(20 + machine) }

    /// Runs three nodes with the rows of ``fill()``, each on a machine with its own clock and disk.
    static func withMachines(
        options: String = "", _ body: (PrintedCluster, _ leader: Int, _ followers: [Int]) async throws -> Void
    ) async throws {
        let use: @convention(c) (CInt, UnsafePointer<CChar>) -> Void = Self.function("simulated_use_machine")
        try await Self.with { cluster in
            defer { for machine in 1...3 { cluster.repair(machine) } }
            for machine in 1...3 {
                for folder in [cluster.directory(machine), cluster.directory(machine) + ".unsynced"] {
                    try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: false)
                }
                use(Self.number(machine), cluster.directory(machine))
                try cluster.startMembers([machine], options: options)
            }
            // A node that has not finished joining stops on a full disk.
            try await cluster.wait { (1...3).allSatisfy { cluster.output($0).contains("READY") } }
            try await cluster.fill()
            let address = try await cluster.status().members.first(where: \.leader)?.address
            let found = (1...3).first { cluster.address($0) == address }
            let leader = try #require(found)
            try await body(cluster, leader, (1...3).filter { $0 != leader })
        }
    }

    /// Makes the monotonic clock of a machine take 100,000 seconds for one.
    func stopClock(of machine: Int) {
        let nanoseconds = Int64(NIODeadline.now().uptimeNanoseconds)
        self.setClock(of: machine, offset: nanoseconds - nanoseconds / 100_000, drift: -999_990)
    }

    private func setClock(of machine: Int, offset: Int64, drift: Int64) {
        let set: @convention(c) (CInt, Int64, Int64) -> Void = Self.function("simulated_set_clock")
        set(Self.number(machine), offset, drift)
    }

    /// Cuts or restores the links between a machine and those of the other nodes.
    func setIsolated(_ machine: Int, _ isCut: Bool) {
        let set: @convention(c) (CInt, CInt, Bool, Int64) -> Void = Self.function("simulated_set_link")
        for other in 1...3 where other != machine {
            set(Self.number(machine), Self.number(other), isCut, 0)
            set(Self.number(other), Self.number(machine), isCut, 0)
        }
    }

    /// Sets the longest time that a sync takes, and lets none end for some seconds.
    func slowDisk(of machine: Int, syncMilliseconds: Int64 = 0, hangSeconds: Int64 = 0) {
        let slow: @convention(c) (CInt, Int64, Int64) -> Void = Self.function("simulated_slow_disk")
        slow(Self.number(machine), syncMilliseconds * 1_000_000, hangSeconds * 1_000_000_000)
    }

    /// Leaves so many bytes free, or any number if `space` is negative.
    func limitDisk(of machine: Int, toFree space: Int64) {
        let limit: @convention(c) (CInt, Int64) -> Void = Self.function("simulated_limit_disk")
        limit(Self.number(machine), space)
    }

    /// Ends all faults of a machine.
    func repair(_ machine: Int) {
        self.setClock(of: machine, offset: 0, drift: 0)
        self.setIsolated(machine, false)
        self.slowDisk(of: machine)
        self.limitDisk(of: machine, toFree: -1)
    }
}
