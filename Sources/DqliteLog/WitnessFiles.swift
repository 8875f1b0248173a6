internal import DqliteFiles
internal import DqliteProtocol
package import DqliteRaft
internal import DqliteThreads

/// The two files that contain the ``WitnessState`` (rule 47). The first save creates them.
struct WitnessFiles: Sendable {
    private let fileSystem: any LogFileSystem
    private var files: TwinFiles<WitnessRecord>

    /// Reads the existing files, and saves their content again, because it may not be durable yet.
    init(fileSystem: any LogFileSystem, existing: Set<String>) throws {
        self.fileSystem = fileSystem
        self.files = try TwinFiles(fileSystem: fileSystem, existing: existing)
        guard let state = self.state else { return }
        do throws(FileError) {
            try self.save(state)
        } catch {
            guard error.isDiskFull else { throw error }
        }
    }

    /// The state that was saved last, or `nil` if no file is valid.
    var state: WitnessState? { self.files.content.map(WitnessState.init) }

    /// Saves the state, which is durable when this method returns. After an error, it can be called again.
    mutating func save(_ state: WitnessState) throws(FileError) {
        if self.files.files.count == WitnessRecord.fileNames.count { return try self.files.save(WitnessRecord(state)) }
        // After a failure, `started` can refer to a file that has not got its name.
        var started: TwinFiles<WitnessRecord> = self.files
        do throws(FileError) {
            try started.start(fileSystem: self.fileSystem, WitnessRecord(state))
        } catch {
            try? self.fileSystem.remove(WitnessRecord.newName)
            throw error
        }
        self.files = started
    }
}

extension Log {
    /// Replaces the saved state in the directory of a log that is closed.
    package static func save(_ state: WitnessState, inDirectory path: String) throws {
        let directory = try LogDirectory(path)
        var files = try WitnessFiles(fileSystem: directory, existing: Set(try directory.names()))
        try files.save(state)
    }
}

/// Saves ``WitnessFiles`` on a thread of its own, so that no record of the log waits for them.
final class WitnessWriter: Sendable {
    typealias Completion = @Sendable (LogError?) -> Void

    private struct State: Sendable {
        /// The files, or `nil` once the thread has taken them or the writer is closed.
        var files: WitnessFiles?
        var next: (state: WitnessState, completion: Completion)?
        var isRunning = false
        var isClosed = false
    }

    private let state: Monitor<State>

    init(_ files: WitnessFiles) { self.state = Monitor(State(files: files)) }

    /// Ends the thread without saving the waiting state, like a crash.
    deinit {
        self.state.withLock { state in
            state.next = nil
            state.isClosed = true
        }
        self.state.wake()
    }

    /// Replaces the state that waits to be saved. The completion of a replaced state is never called.
    func save(_ witnessState: WitnessState, completion: @escaping Completion) {
        let monitor: Monitor<State> = self.state
        let failure: LogError? = monitor.withLock { state in
            if state.isClosed { return .closed }
            state.next = (witnessState, completion)
            if !state.isRunning { state.isRunning = startThread { Self.run(monitor) } }
            return state.isRunning ? nil : .failed(.noThread)
        }
        monitor.wake()
        if let failure { completion(failure) }
    }

    private static func run(_ monitor: Monitor<State>) {
        var files: WitnessFiles? = monitor.withLock { $0.files.take() }
        while let next = monitor.wait({ $0.next != nil || $0.isClosed ? .some($0.next.take()) : nil }) {
            do throws(FileError) {
                try files?.save(next.state)
                next.completion(nil)
            } catch {
                next.completion(.failed(error))
            }
        }
        // The files keep the directory locked.
        files = nil
        monitor.withLock { $0.isRunning = false }
        monitor.wake()
    }

    /// Saves the waiting state, and ends the thread.
    func close() {
        self.state.update { state -> Void? in
            state.isClosed = true
            guard !state.isRunning else { return nil }
            state.files = nil
            return ()
        }
    }
}

extension WitnessRecord: TwinContent {
    static var fileName: String { "witness" }
    static var fileSize: Int { 4096 }

    fileprivate init(_ state: WitnessState) {
        self.init(
            clusterCreated: state.cluster?.created ?? 0, clusterNumber: state.cluster?.number ?? 0,
            directoryID: state.directory?.rawValue ?? 0, pulse: state.pulse, needsWitness: state.needsWitness,
            commitIndex: state.commitIndex.rawValue, directories: state.sightings.directoryBytes,
            pulses: state.pulseBytes, terms: state.terms.bytes)
    }
}

extension WitnessState {
    init(_ record: WitnessRecord) {
        self.init()
        self.cluster = ClusterID(created: record.clusterCreated, number: record.clusterNumber)
        self.directory = DirectoryID(rawValue: record.directoryID)
        self.pulse = record.pulse
        self.needsWitness = record.needsWitness
        self.commitIndex = LogIndex(record.commitIndex)
        self.decode(directories: record.directories, pulses: record.pulses)
        self.terms = TermTable(bytes: record.terms)
    }
}
