package import DqliteFiles
package import DqliteLog
internal import Synchronization
internal import TestSupport

/// An in-memory disk. After a power failure, it contains all synced changes and a random part of the others.
package final class SimulatedDisk: LogFileSystem {
    package static let sector = 512

    fileprivate struct Node {
        /// The content that survives a power failure.
        var durable: [UInt8]
        /// The content that readers see.
        var current: [UInt8]
        var pending: [Change] = []
        var isUnreadable = false
    }

    fileprivate enum Change {
        case write(offset: Int, bytes: [UInt8])
        case resize(Int)
    }

    fileprivate enum NameChange {
        case set(String, Int)
        case removed(String)
        case renamed(String, String, Int)
    }

    /// The faults to simulate.
    package struct Faults: Sendable {
        /// The number of operations before the power fails, or `nil` if it does not fail.
        package var stepsToCrash: Int?
        /// The maximum size of all files together, in bytes.
        package var capacity = Int.max
        /// The number of file syncs before one fails, or `nil` if none fails.
        package var syncsToFailure: Int?
        /// The number of writes before one fails, or `nil` if none fails.
        package var writesToFailure: Int?
        /// A planted defect: syncs succeed without doing anything.
        package var ignoresSyncs = false
    }

    fileprivate struct State {
        var random: SeededRandom
        var nodes: [Int: Node] = [:]
        var nextNode = 1
        var names: [String: Int] = [:]
        var durableNames: [String: Int] = [:]
        var pendingNames: [NameChange] = []
        var retired: [String] = []
        var isCrashed = false
        var faults = Faults()
        var syncs = 0
    }

    private let state: Mutex<State>

    package init(seed: UInt64) { self.state = Mutex(State(random: SeededRandom(seed: seed))) }

    package var faults: Faults {
        get { self.state.withLock { $0.faults } }
        set { self.state.withLock { $0.faults = newValue } }
    }
    package var isCrashed: Bool { self.state.withLock { $0.isCrashed } }
    /// The number of file syncs so far.
    package var syncs: Int { self.state.withLock { $0.syncs } }
    /// The size of all files together, in bytes.
    package var usedSpace: Int { self.state.withLock { $0.usedSpace } }
    /// The names of the segments that the log has removed.
    package var retired: [String] { self.state.withLock { $0.retired } }

    /// The contents of all files, as readers see them.
    package var files: [String: [UInt8]] {
        get { self.state.withLock { state in state.names.mapValues { state.nodes[$0]!.current } } }
        set {
            self.state.withLock { state in
                state.names = [:]
                state.nodes = [:]
                for (name, bytes) in newValue {
                    state.names[name] = state.nextNode
                    state.nodes[state.nextNode] = Node(durable: bytes, current: bytes)
                    state.nextNode += 1
                }
                state.durableNames = state.names
                state.pendingNames = []
            }
        }
    }

    /// Restarts the machine after a power failure, which loses a random part of the unsynced changes.
    ///
    /// - Parameter killed: Whether only the process was killed. In that case, this call loses no changes, but a later
    ///   power failure can still lose the unsynced ones.
    package func restart(killed: Bool = false) {
        self.state.withLock { state in
            state.isCrashed = false
            state.faults.stepsToCrash = nil
            state.faults.syncsToFailure = nil
            state.faults.writesToFailure = nil
            guard !killed else { return }
            for number in state.nodes.keys.sorted() {
                state.settle(number)
                state.nodes[number]!.current = state.nodes[number]!.durable
            }
            for change in state.pendingNames where state.random.once(in: 2) {
                switch change {
                case .set(let name, let node): state.durableNames[name] = node
                case .removed(let name): state.durableNames[name] = nil
                case .renamed(let old, let new, let node):
                    state.durableNames[old] = nil
                    state.durableNames[new] = node
                }
            }
            state.pendingNames = []
            state.names = state.durableNames
        }
    }

    // MARK: Other files on the same disk

    /// The outcome of an operation on a file that another object simulates.
    package enum Step: Sendable {
        case done
        /// The power failed during the operation. The operation may have taken effect, but its caller receives an
        /// error.
        case interrupted
        /// The power failed before the operation, so the operation has no effect.
        case failed
    }

    /// Counts an operation on a file that another object simulates, so that the power fails for all files at the same
    /// time.
    package func takeStep() -> Step {
        self.state.withLock { state in
            if state.isCrashed { return .failed }
            guard let steps = state.faults.stepsToCrash else { return .done }
            state.faults.stepsToCrash = steps - 1
            if steps > 0 { return .done }
            state.isCrashed = true
            return state.random.once(in: 2) ? .interrupted : .failed
        }
    }

    /// Truncates a file, or extends it with zeros.
    package func resize(_ name: String, to size: Int) throws(FileError) {
        try self.step(.write, name) { (state) throws(FileError) in
            guard let node = state.names[name] else {
                throw FileError(.write, file: name, code: 2, reason: "the file is missing")
            }
            let surplus = state.nodes[node]!.current.count - size
            guard surplus >= 0 || state.usedSpace - surplus <= state.faults.capacity else {
                throw FileError(.write, file: name, code: 28, reason: "the disk is full")
            }
            if surplus > 0 { state.nodes[node]!.current.removeLast(surplus) }
            if surplus < 0 { state.nodes[node]!.current += [UInt8](repeating: 0, count: -surplus) }
            state.nodes[node]!.pending.append(.resize(size))
        }
    }

    /// Durably changes a file in place, even if it is open, or removes it if `bytes` is `nil`.
    package func overwrite(_ name: String, with bytes: [UInt8]?) {
        self.state.withLock { state in
            guard let node = state.names[name] else { return }
            if let bytes {
                state.nodes[node] = Node(durable: bytes, current: bytes)
            } else {
                (state.names[name], state.durableNames[name]) = (nil, nil)
            }
        }
    }

    /// Lets all reads of a file fail.
    package func makeUnreadable(_ name: String) {
        self.state.withLock { state in
            if let node = state.names[name] { state.nodes[node]?.isUnreadable = true }
        }
    }

    /// Cuts the power between two operations.
    package func failPower() { self.state.withLock { $0.isCrashed = true } }

    // MARK: LogFileSystem

    package func names() throws(FileError) -> [String] { self.state.withLock { $0.names.keys.sorted() } }

    package func create(_ name: String, size: Int) throws(FileError) -> any LogFile {
        let node = try self.step(.create, name) { (state) throws(FileError) in
            let used = state.usedSpace - (state.names[name].map { state.nodes[$0]!.current.count } ?? 0)
            let number = state.nextNode
            state.nextNode += 1
            state.names[name] = number
            state.pendingNames.append(.set(name, number))
            guard used + size <= state.faults.capacity else {
                state.nodes[number] = Node(durable: [], current: [])
                throw FileError(.allocate, file: name, code: 28, reason: "the disk is full")
            }
            // The disk may contain the zeros even before the first sync.
            let zeros = [UInt8](repeating: 0, count: size)
            state.nodes[number] = Node(durable: state.random.once(in: 2) ? zeros : [], current: zeros)
            return number
        }
        return SimulatedFile(disk: self, node: node, name: name, size: size)
    }

    package func open(_ name: String) throws(FileError) -> any LogFile {
        let (node, size) = try self.step(.open, name) { (state) throws(FileError) in
            guard let node = state.names[name] else {
                throw FileError(.open, file: name, code: 2, reason: "the file is missing")
            }
            return (node, state.nodes[node]!.current.count)
        }
        return SimulatedFile(disk: self, node: node, name: name, size: size)
    }

    package func rename(_ name: String, to newName: String) throws(FileError) {
        try self.step(.rename, name) { (state) throws(FileError) in
            guard let node = state.names.removeValue(forKey: name) else {
                throw FileError(.rename, file: name, code: 2, reason: "the file is missing")
            }
            state.names[newName] = node
            state.pendingNames.append(.renamed(name, newName, node))
        }
    }

    package func remove(_ name: String) throws(FileError) {
        try self.step(.remove, name) { (state) throws(FileError) in
            guard state.names.removeValue(forKey: name) != nil else {
                throw FileError(.remove, file: name, code: 2, reason: "the file is missing")
            }
            state.pendingNames.append(.removed(name))
            if name.hasPrefix("segment-") { state.retired.append(name) }
        }
    }

    package func sync() throws(FileError) {
        try self.step(.sync, "the directory") { (state) throws(FileError) in
            state.durableNames = state.names
            state.pendingNames = []
        }
    }

    private func step<Result: Sendable>(
        _ operation: FileError.Operation, _ file: String,
        _ body: (inout sending State) throws(FileError) -> sending Result
    ) throws(FileError) -> Result {
        try self.state.withLock { (state) throws(FileError) in
            let crash = FileError(operation, file: file, code: 0, reason: "the power failed")
            guard !state.isCrashed else { throw crash }
            if let steps = state.faults.stepsToCrash {
                state.faults.stepsToCrash = steps - 1
                if steps <= 0 {
                    state.isCrashed = true
                    // The operation may have taken effect.
                    if state.random.once(in: 2) { _ = try? body(&state) }
                    throw crash
                }
            }
            return try body(&state)
        }
    }

    // MARK: Files

    private struct SimulatedFile: LogFile {
        let disk: SimulatedDisk
        let node: Int
        let name: String
        let size: Int

        func read(into memory: UnsafeMutableRawBufferPointer, at offset: Int) throws(FileError) {
            let file = self.disk.state.withLock { $0.nodes[self.node]! }
            if file.isUnreadable { throw FileError(.read, file: self.name, code: 5, reason: "injected fault") }
            let bytes = file.current
            guard offset + memory.count <= bytes.count else {
                throw FileError(.read, file: self.name, code: 61, reason: "the file is too short")
            }
            memory.copyBytes(from: bytes[offset..<offset + memory.count])
        }

        func write(_ buffers: [UnsafeRawBufferPointer], at offset: Int) throws(FileError) {
            let bytes = buffers.reduce(into: [UInt8]()) { $0 += $1 }
            precondition(offset + bytes.count <= self.size, "writes must not extend beyond the end of the file")
            try self.disk.step(.write, self.name) { (state) throws(FileError) in
                let isBroken = state.faults.writesToFailure == 0
                state.faults.writesToFailure? -= 1
                let count = isBroken ? bytes.count / 2 : bytes.count
                // The file may have been shortened since it was opened.
                let missing = offset + count - state.nodes[self.node]!.current.count
                if missing > 0 { state.nodes[self.node]!.current += [UInt8](repeating: 0, count: missing) }
                state.nodes[self.node]!.current.replaceSubrange(offset..<offset + count, with: bytes[..<count])
                state.nodes[self.node]!.pending.append(.write(offset: offset, bytes: Array(bytes[..<count])))
                if isBroken { throw FileError(.write, file: self.name, code: 5, reason: "injected fault") }
            }
        }

        func sync() throws(FileError) {
            try self.disk.step(.sync, self.name) { (state) throws(FileError) in
                state.syncs += 1
                guard !state.faults.ignoresSyncs else { return }
                let isBroken = state.faults.syncsToFailure == 0
                state.faults.syncsToFailure? -= 1
                if isBroken {
                    // Behave like Linux: readers still see all changes, but only some of them are on the disk, and the
                    // next sync does not write the rest.
                    state.settle(self.node)
                    throw FileError(.sync, file: self.name, code: 5, reason: "injected fault")
                }
                for change in state.nodes[self.node]!.pending {
                    switch change {
                    case .write(let offset, let bytes): state.apply(offset, bytes[...], self.node)
                    case .resize(let size): state.resize(self.node, to: size)
                    }
                }
                state.nodes[self.node]!.pending = []
                let size = state.nodes[self.node]!.current.count
                state.grow(self.node, to: size)
            }
        }
    }
}

extension SimulatedDisk.State {
    fileprivate var usedSpace: Int { self.names.values.reduce(0) { $0 + self.nodes[$1]!.current.count } }

    /// Writes a random part of a file's pending changes to the disk, and discards the rest.
    fileprivate mutating func settle(_ node: Int) {
        let share = Int.random(in: 0...4, using: &self.random)
        for change in self.nodes[node]!.pending {
            switch change {
            case .write(let offset, let bytes): self.settle(offset, bytes, share, node)
            case .resize(let size):
                if Int.random(in: 0..<4, using: &self.random) < share { self.resize(node, to: size) }
            }
        }
        self.nodes[node]!.pending = []
    }

    private mutating func settle(_ offset: Int, _ bytes: [UInt8], _ share: Int, _ node: Int) {
        var from = 0
        while from < bytes.count {
            let inSector = SimulatedDisk.sector - (offset + from) % SimulatedDisk.sector
            let to = min(bytes.count, from + inSector)
            if Int.random(in: 0..<4, using: &self.random) < share {
                self.apply(offset + from, bytes[from..<to], node)
            }
            from = to
        }
    }

    fileprivate mutating func resize(_ node: Int, to size: Int) {
        let surplus = self.nodes[node]!.durable.count - size
        if surplus > 0 { self.nodes[node]!.durable.removeLast(surplus) }
        self.grow(node, to: size)
    }

    fileprivate mutating func apply(_ offset: Int, _ bytes: ArraySlice<UInt8>, _ node: Int) {
        self.grow(node, to: offset + bytes.count)
        self.nodes[node]!.durable.replaceSubrange(offset..<offset + bytes.count, with: bytes)
    }

    fileprivate mutating func grow(_ node: Int, to size: Int) {
        let missing = size - self.nodes[node]!.durable.count
        if missing > 0 { self.nodes[node]!.durable += [UInt8](repeating: 0, count: missing) }
    }
}
