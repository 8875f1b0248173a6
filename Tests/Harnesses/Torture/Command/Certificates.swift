import DqliteClient
import Foundation
import NodeProcess

/// The certificates of a run with TLS. All nodes, commands, and clients of the run find them in the environment.
enum Certificates {
    /// Issues a certificate, and lets this process and its children use it. Call this before other threads start.
    static func create(in directory: URL) async throws {
        let folder = directory.appending(path: "tls").path(percentEncoded: false)
        let exit = try await Programs.current.run(["certificates", folder, "--nodes", "127.0.0.1"])
        guard exit.code == 0 else { throw HarnessFailure("cannot create certificates: \(exit)") }
        for (name, file) in ["CERTIFICATE": "node.crt", "KEY": "node.key", "CA": "ca.crt"] {
            setenv("DQLITE_TLS_" + name, folder + "/" + file, 1)
        }
    }

    /// The files, or `nil` in a run without TLS.
    static var current: DqliteTLSConfiguration? {
        let paths = ["CERTIFICATE", "KEY", "CA"].compactMap { getenv("DQLITE_TLS_" + $0).map { String(cString: $0) } }
        return paths.count == 3 ? DqliteTLSConfiguration(certificate: paths[0], key: paths[1], ca: paths[2]) : nil
    }

    /// Returns the default settings of a connection in this run.
    static func connection(_ encoding: DqliteConnectionConfiguration.Encoding = .protobuf)
        -> DqliteConnectionConfiguration
    {
        var configuration = DqliteConnectionConfiguration(encoding: encoding)
        configuration.tls = self.current
        return configuration
    }
}
