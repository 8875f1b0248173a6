import DqliteNode
import Foundation
import NodeProcess
import Synchronization
import TestSupport
import TortureChecks

/// A directory whose requests are slow, and fail before or after they take effect, and whose responses break off.
final class FlakyStorage: DqliteBackupStorage {
    /// A fault that lasts while a file with its name exists in the folder of the run.
    enum Fault: String {
        case slow
        /// The storage accepts no object until one is deleted.
        case full
        /// The storage accepts rounds, but no base, as if large uploads timed out.
        case refusesBases

        private func path(in folder: String) -> String { "\(folder)/storage.\(self.rawValue)" }

        func begin(in folder: String) throws { try Data().write(to: URL(filePath: self.path(in: folder))) }
        func end(in folder: String) { unlink(self.path(in: folder)) }
        func lasts(in folder: String) -> Bool { access(self.path(in: folder), F_OK) == 0 }
    }

    private let folder: String
    private let base: DqliteBackupDirectory
    private let random: Mutex<SeededRandom>

    /// - Parameter folder: The folder of the run.
    init(in folder: String, seed: UInt64) {
        (self.folder, self.base) = (folder, DqliteBackupDirectory(folder + "/site/backup"))
        self.random = Mutex(SeededRandom(seed: seed))
    }

    func put(_ name: String, bytes: [UInt8]) async throws {
        if Fault.full.lasts(in: self.folder) { throw HarnessFailure("the storage is full") }
        if name.contains("/bases/"), Fault.refusesBases.lasts(in: self.folder) {
            throw HarnessFailure("the storage refuses a base")
        }
        try await self.perform { try await $0.put(name, bytes: bytes) }
    }

    func get(_ name: String) async throws -> [UInt8]? {
        try await self.perform { try await $0.get(name) }.map(self.cut)
    }

    func get(_ name: String, range: Range<Int>) async throws -> [UInt8]? {
        try await self.perform { try await $0.get(name, range: range) }.map(self.cut)
    }

    func list(prefix: String) async throws -> [String] { try await self.perform { try await $0.list(prefix: prefix) } }

    func delete(_ name: String) async throws {
        try await self.perform { base in
            try await base.delete(name)
            Fault.full.end(in: self.folder)
        }
    }

    private func cut(_ bytes: [UInt8]) -> [UInt8] {
        self.random.withLock { $0.once(in: 50) ? Array(bytes.prefix($0.below(bytes.count + 1))) : bytes }
    }

    private func perform<Value>(_ request: (DqliteBackupDirectory) async throws -> Value) async throws -> Value {
        try await self.stumble()
        let value = try await request(self.base)
        try await self.stumble()
        return value
    }

    private func stumble() async throws {
        let isSlow = Fault.slow.lasts(in: self.folder)
        let (delay, fails) = self.random.withLock { random in
            let limit = random.once(in: 100) ? Duration.seconds(5) : .milliseconds(isSlow ? 2000 : 20)
            return (random.duration(upTo: limit), random.once(in: 100))
        }
        try await Task.sleep(for: delay)
        if fails { throw HarnessFailure("the storage has failed") }
    }
}
