import BenchmarkSupport
import Foundation
import NodeProcess
import SoakChecks

/// A quantity that must not keep growing.
struct Figure: Hashable {
    enum Kind: String, CaseIterable {
        case memory = "memory MiB"
        case descriptors, threads, files
        case fileSize = "files MiB"
        case logSize = "log MiB"
        case latency = "latency ms"
    }

    let kind: Kind
    /// The process, directory, or request that the figure describes.
    let owner: String

    var name: String { "\(self.kind.rawValue) of \(self.owner)" }

    func tolerance(in cluster: Cluster) -> Growth.Tolerance {
        switch self.kind {
        case .memory: .init(amount: 12, share: 0.05)
        case .descriptors, .files: .init(amount: 16)
        case .threads: .init(amount: 8)
        case .fileSize: .init(amount: 16)
        // A slow machine can take the whole run to fill the log.
        case .logSize: .init(amount: Double(cluster.maximumLogSize) / Self.mebibyte)
        case .latency: .init(amount: 1, share: 1)
        }
    }

    func text(_ value: Double) -> String { format(value, self.kind == .latency ? 2 : 0) }

    private static let mebibyte = Double(1 << 20)

    /// Measures the nodes, their directories, and this process, which runs the clients.
    static func measure(_ cluster: Cluster) throws -> [Figure: Double] {
        var figures: [Figure: Double] = [:]
        for (owner, id) in cluster.nodes.map({ ($0.name, $0.process.id) }) + [("the clients", getpid())] {
            guard let memory = ProcessFigures.memory(of: id) else {
                throw HarnessFailure("cannot read /proc/\(id)/status")
            }
            // The other resident memory holds files, which the system can drop at any time.
            figures[Figure(kind: .memory, owner: owner)] = Double(memory.anonymous) / Self.mebibyte
            for (kind, folder) in [(Kind.descriptors, "fd"), (.threads, "task")] {
                let entries = try FileManager.default.contentsOfDirectory(atPath: "/proc/\(id)/\(folder)")
                figures[Figure(kind: kind, owner: owner)] = Double(entries.count)
            }
        }
        let backups = ("the backups", cluster.backupDirectory)
        for (owner, directory) in cluster.nodes.map({ ($0.name, $0.dataDirectory) }) + [backups] {
            for (path, size) in Self.files(in: directory) {
                let isSegment = path.hasPrefix(directory + "/log/segment-")
                figures[Figure(kind: isSegment ? .logSize : .fileSize, owner: owner), default: 0] +=
                    Double(size) / Self.mebibyte
                if !isSegment { figures[Figure(kind: .files, owner: owner), default: 0] += 1 }
            }
        }
        return figures
    }

    /// Returns the files and folders in a directory at any depth, except those that disappear in the meantime.
    private static func files(in directory: String) -> [(path: String, size: Int)] {
        ((try? FileManager.default.contentsOfDirectory(atPath: directory)) ?? []).flatMap { name in
            let path = directory + "/" + name
            var status = stat()
            guard lstat(path, &status) == 0 else { return [(path: String, size: Int)]() }
            return [(path, Int(status.st_size))] + (status.st_mode & S_IFMT == S_IFDIR ? Self.files(in: path) : [])
        }
    }
}
