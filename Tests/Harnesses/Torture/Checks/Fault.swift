/// A fault that affects nodes or the connections between them, in real or in simulated processes.
package enum Fault: Hashable, Sendable, CustomStringConvertible {
    /// Kills nodes, and restarts them after some time.
    case kill(Target, down: Duration)
    /// Suspends nodes, and resumes them after some time.
    case stop(Target, lasting: Duration)
    /// Shuts down nodes cleanly, and restarts them.
    case restart(Target)
    /// Asks the leader to transfer leadership.
    case transfer
    /// Partitions the network.
    case partition(Partition, lasting: Duration)
    /// Repeatedly partitions and heals the network.
    case flap(Partition, every: Duration, lasting: Duration)
    /// Delays all messages from and to nodes.
    case delay(Target, by: Duration, lasting: Duration)
    /// Delays the messages between a node and the others in one direction, and may suspend the node.
    case lag(Target, Lag)
    /// Fills the disks of nodes.
    case disk(Target, lasting: Duration)
    /// Kills a node, and restarts it with an empty disk after some time.
    case wipe(Target, down: Duration)
    /// Damages the files of a node.
    case damage(Target, Damage)

    // Only the simulated system has the rest.

    /// Turns machines off, so that they lose what they have not synced.
    case powerFailure(Target, down: Duration)
    /// Ends a process at the given number of moments before or after it renames or removes a file.
    case ambush(Target, moment: Int, losesPower: Bool)
    case slowDisk(Target, lasting: Duration)
    case hangingDisk(Target, lasting: Duration)
    /// Lets some writes fail, or store only a part.
    case failingWrites(Target, oneIn: Int, lasting: Duration)
    /// Lets some syncs fail. Later ones do not store what these have missed.
    case failingSyncs(Target, oneIn: Int, lasting: Duration)
    case failingReads(Target, oneIn: Int, lasting: Duration)
    /// Damages databases on several nodes.
    case spreadDamage
    /// Lets a node join the cluster, or removes one.
    case membership
    /// Lets the time of day jump.
    case clock(Target, aheadBy: Duration)
    /// Makes the storage of the backup slow or full, or leaves the nodes no space for a round.
    case storage(lasting: Duration)
    /// Restarts nodes with another version of their function and their collation.
    case release(Target)

    /// The nodes that a fault affects.
    package enum Target: Hashable, Sendable, CustomStringConvertible {
        /// The leader at the start of the fault.
        case leader
        case node(Int)
        /// A majority that includes the leader.
        case majority
        case all

        package var description: String {
            switch self {
            case .leader: "the leader"
            case .node(let node): "node \(node + 1)"
            case .majority: "a majority"
            case .all: "all nodes"
            }
        }
    }

    /// The kinds of faults, which can be selected on the command line.
    package enum Kind: String, Hashable, Sendable, CaseIterable {
        case kill, stop, restart, transfer, partition, flap, delay, lag, disk, wipe, damage
        case powerFailure, ambush, slowDisk, hangingDisk, failingWrites, failingSyncs, failingReads, spreadDamage
        case membership, clock, storage, release

        /// The kinds that need no simulated system.
        package static let real = Array(Self.allCases.prefix { $0 != .powerFailure })
    }

    package var kind: Kind {
        switch self {
        case .kill: .kill
        case .stop: .stop
        case .restart: .restart
        case .transfer: .transfer
        case .partition: .partition
        case .flap: .flap
        case .delay: .delay
        case .lag: .lag
        case .disk: .disk
        case .wipe: .wipe
        case .damage: .damage
        case .powerFailure: .powerFailure
        case .ambush: .ambush
        case .slowDisk: .slowDisk
        case .hangingDisk: .hangingDisk
        case .failingWrites: .failingWrites
        case .failingSyncs: .failingSyncs
        case .failingReads: .failingReads
        case .spreadDamage: .spreadDamage
        case .membership: .membership
        case .clock: .clock
        case .storage: .storage
        case .release: .release
        }
    }

    package var target: Target? {
        switch self {
        case .kill(let target, _), .stop(let target, _), .restart(let target), .delay(let target, _, _),
            .lag(let target, _), .disk(let target, _), .wipe(let target, _), .damage(let target, _),
            .powerFailure(let target, _), .ambush(let target, _, _), .slowDisk(let target, _),
            .hangingDisk(let target, _), .failingWrites(let target, _, _), .failingSyncs(let target, _, _),
            .failingReads(let target, _, _), .clock(let target, _), .release(let target):
            target
        case .partition(let partition, _), .flap(let partition, _, _): partition.target
        case .transfer, .spreadDamage, .membership, .storage: nil
        }
    }

    package var description: String {
        switch self {
        case .kill(let target, let down): "kill \(target), down for \(down.text)"
        case .stop(let target, let lasting): "suspend \(target) for \(lasting.text)"
        case .restart(let target): "restart \(target)"
        case .transfer: "transfer leadership"
        case .partition(let partition, let lasting): "\(partition) for \(lasting.text)"
        case .flap(let partition, let every, let lasting): "\(partition) every \(every.text) for \(lasting.text)"
        case .delay(let target, let by, let lasting): "delay \(target) by \(by.text) for \(lasting.text)"
        case .lag(let target, let lag): "lag at \(target): \(lag)"
        case .wipe(let target, let down): "replace the disk of \(target), down for \(down.text)"
        case .damage(let target, let damage): "damage \(target): \(damage)"
        case .disk(let target, let lasting): "fill the disk of \(target) for \(lasting.text)"
        case .powerFailure(let target, let down): "turn off \(target) for \(down.text)"
        case .ambush(let target, let moment, let losesPower):
            "\(losesPower ? "turn off" : "kill") \(target) at moment \(moment) of changing names"
        case .slowDisk(let target, let lasting): "slow down the disk of \(target) for \(lasting.text)"
        case .hangingDisk(let target, let lasting): "let the disk of \(target) hang for \(lasting.text)"
        case .failingWrites(let target, let count, let lasting), .failingSyncs(let target, let count, let lasting),
            .failingReads(let target, let count, let lasting):
            "\(self.kind) of \(target), one in \(count) for \(lasting.text)"
        case .spreadDamage: "damage several nodes"
        case .membership: "change the members"
        case .clock(let target, let offset): "set the time of day of \(target) \(offset.components.seconds) s ahead"
        case .storage(let lasting): "disturb the backup for \(lasting.text)"
        case .release(let target): "give \(target) other definitions"
        }
    }
}

extension Fault.Target {
    /// Returns the affected nodes.
    ///
    /// - Parameters:
    ///   - count: The number of nodes in the cluster.
    ///   - leader: The leader, or `nil` if it is unknown. In that case, the first node is used instead.
    package func nodes(of count: Int, leader: Int?) -> [Int] {
        switch self {
        case .leader: [leader ?? 0]
        case .node(let node): [node % count]
        case .majority: (0...count / 2).map { ($0 + (leader ?? 0)) % count }
        case .all: Array(0..<count)
        }
    }
}
