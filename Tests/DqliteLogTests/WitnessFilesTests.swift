import DqliteRaft
import LogSimulation
import TestTraits
import Testing

@testable import DqliteLog

@Suite(.exclusive) struct WitnessFilesTests {
    private func open(_ disk: SimulatedDisk) throws -> WitnessFiles {
        try WitnessFiles(fileSystem: disk, existing: Set(disk.files.keys))
    }

    /// Returns the largest state that a node can have.
    private func state(pulse: UInt64) -> WitnessState {
        var state = WitnessState()
        (state.cluster, state.directory) = (ClusterID(created: 1, number: 2), DirectoryID(rawValue: 3))
        (state.pulse, state.commitIndex) = (pulse, LogIndex(pulse * 10))
        state.sightings = (1...UInt64(WitnessState.maximumSightings)).map {
            Sighting(
                node: NodeID($0), directory: DirectoryID(rawValue: $0), pulse: pulse, term: Term(4), index: LogIndex($0)
            )
        }
        state.terms = TermTable(bytes: (1...128).flatMap { [UInt8($0), 0, 0, 0, 0, 0, 0, 0] })
        return state
    }

    @Test func filesThatExistNeedNoSpace() throws {
        let disk = SimulatedDisk(seed: 1)
        var files = try self.open(disk)
        // There is space for only one of the two.
        disk.faults.capacity = 5000
        #expect(throws: (any Error).self) { try files.save(self.state(pulse: 1)) }
        files = try self.open(disk)
        disk.faults.capacity = .max
        try files.save(self.state(pulse: 2))
        disk.faults.capacity = disk.usedSpace
        try files.save(self.state(pulse: 3))
        #expect(try self.open(disk).state == self.state(pulse: 3))
        #expect(disk.files.keys.sorted() == ["witness-1", "witness-2"])
    }

    @Test(arguments: [0, 1] as [UInt64]) func powerFailureKeepsOldOrNewState(saved: UInt64) throws {
        for (seed, steps) in (1...5 as ClosedRange<UInt64>).flatMap({ seed in (0..<16).map { (seed, $0) } }) {
            let disk = SimulatedDisk(seed: seed)
            var files = try self.open(disk)
            if saved > 0 { try files.save(self.state(pulse: saved)) }
            disk.faults.stepsToCrash = steps
            let isDurable = (try? files.save(self.state(pulse: 2))) != nil
            disk.failPower()
            disk.restart(killed: false)
            disk.faults.stepsToCrash = nil
            let found = try self.open(disk).state
            #expect(found == self.state(pulse: 2) || !isDurable && found == (saved > 0 ? self.state(pulse: 1) : nil))
        }
    }
}
