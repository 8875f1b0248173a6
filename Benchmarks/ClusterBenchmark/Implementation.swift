import ArgumentParser
import Foundation
import NodeProcess

/// An implementation of dqlite.
enum Implementation: String, CaseIterable, ExpressibleByArgument, Sendable {
    case ours
    /// C dqlite, as packaged by Debian.
    case c
    /// An earlier release of this project, whose program is named by the variable RELEASED_DQLITE.
    case release

    var executable: URL {
        switch self {
        case .ours: ServerProcess.binaries.appending(path: "dqlite")
        case .c: ServerProcess.binaries.appending(path: "c-dqlite-node")
        case .release: URL(filePath: ProcessInfo.processInfo.environment["RELEASED_DQLITE"] ?? "dqlite")
        }
    }

    /// - Parameter first: The address of the node that created the cluster, or `nil` if this node does.
    func arguments(id: UInt64, address: String, directory: URL, first: String?) -> [String] {
        let path = directory.path(percentEncoded: false)
        switch self {
        case .ours, .release:
            return ["node", "--id", "\(id)", "--address", address, "--data-dir", path]
                + (first.map { ["--join", $0] } ?? [])
        case .c: return ["\(id)", address, path]
        }
    }

    /// Whether a node that is started with the address of a member joins the cluster automatically.
    var joinsAutomatically: Bool { self != .c }
}
