import ArgumentParser
import DqliteClient
import Foundation
import NodeProcess

/// An implementation of dqlite.
enum Implementation: String, CaseIterable, ExpressibleByArgument, Sendable {
    case ours
    /// Our program with the certificates in the folder `tls` beside its data directory.
    case encrypted
    /// This project, with a continuous backup to a directory. It stores ten times as many rounds as by default, so that
    /// a measurement of a few seconds pays for its own.
    case backedUp
    /// C dqlite, as packaged by Debian.
    case c
    /// An earlier release of this project, whose program is named by the variable RELEASED_DQLITE.
    case release

    var executable: URL {
        switch self {
        case .ours, .encrypted, .backedUp: ChildProcess.binaries.appending(path: "dqlite")
        case .c: ChildProcess.binaries.appending(path: "c-dqlite-node")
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
        case .encrypted:
            let tls = Self.certificates(in: directory.deletingLastPathComponent())
            return Self.ours.arguments(id: id, address: address, directory: directory, first: first)
                + ["--tls-certificate", tls.certificate, "--tls-key", tls.key, "--tls-ca", tls.ca]
                // The benchmark's requests about the members use plain text.
                + ["--tls-mode", "use"]
        case .backedUp:
            let backup = directory.deletingLastPathComponent().appending(path: "backup").path(percentEncoded: false)
            return Self.ours.arguments(id: id, address: address, directory: directory, first: first)
                + ["--backup-to", backup, "--backup-to-interval", "1s"]
        case .c: return ["\(id)", address, path]
        }
    }

    static func certificates(in directory: URL) -> DqliteTLSConfiguration {
        let folder = directory.appending(path: "tls/").path(percentEncoded: false)
        return DqliteTLSConfiguration(certificate: folder + "node.crt", key: folder + "node.key", ca: folder + "ca.crt")
    }

    /// Whether a node that is started with the address of a member joins the cluster automatically.
    var joinsAutomatically: Bool { self != .c }
}
