import DqliteRaft
import LogSimulation
import Synchronization

@testable import DqliteLog

/// The expected content of a log.
struct Model: Equatable {
    var previousIndex = LogIndex.zero
    var previousTerm = Term.zero
    var entries: [Entry] = []
    var checkpoints: [DatabaseKey: CheckpointProgress] = [:]

    var lastIndex: LogIndex { self.entries.last?.index ?? self.previousIndex }
    var lastTerm: Term { self.entries.last?.term ?? self.previousTerm }

    func term(of index: LogIndex) -> Term? {
        if index == self.previousIndex { return self.previousTerm }
        guard index > self.previousIndex, index <= self.lastIndex else { return nil }
        return self.entries[self.previousIndex.distance(to: index) - 1].term
    }

    mutating func apply(_ effect: Record.Effect) {
        switch effect {
        case .entries(let entries): self.entries += entries
        case .checkpoint(let name, let progress):
            self.checkpoints[DatabaseKey(name)] = progress == CheckpointProgress() ? nil : progress
        case .cut(let index, let term):
            if self.term(of: index) == term {
                self.entries.removeLast(index.distance(to: self.lastIndex))
            } else {
                self = Model(previousIndex: index, previousTerm: term, checkpoints: self.checkpoints)
            }
        case .mark, .configuration: break
        }
    }

    /// Removes all entries up to `previousIndex`, because the log has removed them too.
    mutating func truncateHead(to previousIndex: LogIndex) {
        guard previousIndex > self.previousIndex else { return }
        self.previousTerm = self.term(of: previousIndex)!
        self.entries.removeFirst(self.previousIndex.distance(to: previousIndex))
        self.previousIndex = previousIndex
    }
}

/// A difference between the expected and the actual behavior.
struct Violation: Error, CustomStringConvertible {
    let description: String
    init(_ description: String) { self.description = description }
}

/// A log without a thread, on a simulated disk, with a model of its expected content.
struct Harness {
    let disk: SimulatedDisk
    let configuration: LogConfiguration
    var machine: LogMachine
    var worker: LogWorker
    var termFiles: TermFiles
    var files: [UInt64: any LogFile]
    var tornBytes = 0

    /// The expected content after each accepted record. The first element is known to be durable.
    private(set) var states = [Model()]
    /// The number of acknowledged records since the first state in `states`.
    private let acknowledged = Acknowledged()
    private var savedTerms = [HardState()]
    private(set) var crashes = 0
    /// Whether to plant a defect: the log acknowledges records when their write starts.
    var acknowledgesEarly = false

    final class Acknowledged: Sendable {
        let count = Atomic(0)
    }

    static func small(_ segmentSize: Int = 8192) -> LogConfiguration {
        var configuration = LogConfiguration()
        configuration.segmentSize = segmentSize
        configuration.recentEntriesSize = 2048
        configuration.maximumQueuedSize = 16384
        return configuration
    }

    init(disk: SimulatedDisk, configuration: LogConfiguration = Self.small()) throws(LogError) {
        self.disk = disk
        self.configuration = configuration
        let recovered = try LogRecovery.open(fileSystem: disk, configuration: configuration, newLogID: 77)
        (self.machine, self.worker, self.termFiles, self.files) =
            (recovered.machine, recovered.worker, recovered.termFiles, recovered.files)
        self.tornBytes = recovered.tornBytes
    }

    var model: Model { self.states[self.states.count - 1] }

    // MARK: Using the log

    /// Performs the next action.
    ///
    /// - Returns: `false` if the log has no action to perform.
    @discardableResult
    mutating func step() -> Bool {
        guard let action = self.machine.nextAction() else { return false }
        if self.acknowledgesEarly, case .write = action {
            self.acknowledged.count.store(self.states.count - 1, ordering: .relaxed)
        }
        let result = self.worker.result(of: action)
        for outcome in self.machine.finished(result) { outcome.completion(outcome.result) }
        if case .begin(let segment, _) = action { self.files[segment.number] = self.worker.file }
        return true
    }

    mutating func run() { while self.step() {} }

    /// Offers a record until the log accepts or rejects it.
    mutating func offer(_ effect: Record.Effect) throws(LogError) {
        let record = Record(effect)
        let number = self.states.count
        let acknowledged = self.acknowledged
        while !(try self.machine.accept(
            record,
            completion: { result in
                guard case .success = result else { return }
                acknowledged.count.store(number, ordering: .relaxed)
            }))
        {
            guard self.step() else { preconditionFailure("the log has no action to perform") }
        }
        var model = self.model
        model.apply(effect)
        self.states.append(model)
    }

    mutating func append(_ sizes: [Int], fill: UInt8 = 1) throws(LogError) {
        var index = self.machine.map.lastIndex
        var entries: [Entry] = []
        for size in sizes {
            index = index.next
            // The pattern repeats after 256 bytes, and copying is much faster than a loop without optimization.
            var data = (0..<min(size, 256)).map { UInt8(truncatingIfNeeded: $0 &* 7 &+ Int(index.rawValue)) | fill }
            while data.count < size { data += data.prefix(size - data.count) }
            entries.append(Entry(index: index, term: self.termFiles.state.term, data: data))
        }
        try self.offer(.entries(entries))
    }

    mutating func save(_ state: HardState) {
        self.savedTerms.append(state)
        guard (try? self.termFiles.save(state)) != nil else { return }
        self.savedTerms = [state]
        self.machine.hardState = state
    }

    /// Does what closing a log does.
    mutating func close() {
        try? self.offer(.mark)
        self.run()
        if self.machine.failure == nil { _ = self.worker.result(of: .saveManifest(self.machine.manifest)) }
    }

    // MARK: Checking the log

    /// Restarts after a crash, and checks the recovered log.
    ///
    /// - Parameters:
    ///   - killed: `true` if only the process was killed, which loses no writes. `false` for a power failure.
    ///   - attempts: The number of steps before a crash in each recovery attempt, in reverse order.
    mutating func restart(killed: Bool, attempts: [Int] = []) throws {
        self.crashes += 1
        self.disk.restart(killed: killed)
        var attempts = attempts
        while true {
            self.disk.faults.stepsToCrash = attempts.popLast()
            do throws(LogError) {
                let recovered = try LogRecovery.open(
                    fileSystem: self.disk, configuration: self.configuration, newLogID: 77)
                self.disk.faults.stepsToCrash = nil
                (self.machine, self.worker, self.termFiles, self.files, self.tornBytes) =
                    (recovered.machine, recovered.worker, recovered.termFiles, recovered.files, recovered.tornBytes)
                break
            } catch {
                if self.disk.isCrashed {
                    self.crashes += 1
                    self.disk.restart(killed: killed)
                } else if case .noSpace = error {
                    self.disk.faults.capacity = .max
                } else {
                    throw Violation("recovery failed: \(error)")
                }
            }
        }
        try self.checkRecovered()
    }

    private mutating func checkRecovered() throws {
        let found = self.termFiles.state
        guard self.savedTerms.contains(found) else {
            throw Violation("recovered \(found), but saved \(self.savedTerms)")
        }
        self.savedTerms = [found]

        let content = try self.content()
        let acknowledged = self.acknowledged.count.load(ordering: .relaxed)
        for state in self.states[acknowledged...] {
            var expected = state
            if content.previousIndex > expected.previousIndex {
                guard content.previousIndex <= expected.lastIndex else { continue }
                expected.truncateHead(to: content.previousIndex)
            }
            if expected == content {
                self.states = [content]
                self.acknowledged.count.store(0, ordering: .relaxed)
                return
            }
        }
        throw Violation(
            "recovered \(content.previousIndex)..\(content.lastIndex) \(content.checkpoints), "
                + "acknowledged \(acknowledged) of "
                + self.states.map { "\($0.previousIndex)..\($0.lastIndex) \($0.checkpoints)" }.joined(separator: "; "))
    }

    /// Reads the whole content of the log.
    func content() throws -> Model {
        var content = Model(
            previousIndex: self.machine.map.previousIndex, previousTerm: self.machine.map.previousTerm,
            checkpoints: self.machine.checkpoints)
        while content.lastIndex < self.machine.map.lastIndex {
            let range = content.lastIndex.next...self.machine.map.lastIndex
            let piece: [Entry]
            if let first = self.machine.recent.first, first <= range.lowerBound {
                piece = self.machine.recent.entries(in: range, maximumSize: 1000)
            } else {
                let part = self.machine.part(for: range)
                piece = try part.read(self.files[part.segment]!, logID: self.machine.logID, maximumSize: 1000)
            }
            guard let first = piece.first, first.index == range.lowerBound else {
                throw Violation("no entry was read at \(range.lowerBound)")
            }
            content.entries += piece
        }
        guard content.lastTerm == self.machine.map.lastTerm else {
            throw Violation("the last entry has the wrong term")
        }
        return content
    }

    /// Compares the content of a running log with the model.
    func checkRunning() throws {
        var expected = self.model
        expected.truncateHead(to: self.machine.map.previousIndex)
        guard try self.content() == expected else { throw Violation("the log does not contain what was written") }
    }
}
