#if TLS
    import DqliteCertificates
    import DqliteClient
    import Foundation
    import Logging
    import NIOCore
    import NIOSSL
    import Synchronization

    @testable import DqliteNode
    import TestSupport

    /// An authority whose certificates are files in a folder.
    struct TestAuthority: Sendable {
        let path: String
        private let authority: Authority

        init(in folder: String, named name: String = "ca") throws {
            (self.path, self.authority) = ("\(folder)/\(name)", try Authority())
            try self.authority.text.write(toFile: self.path + ".crt", atomically: true, encoding: .utf8)
        }

        /// Issues a client's certificate, or a node's if there are hosts.
        ///
        /// - Parameter days: The validity, relative to now.
        func issue(
            _ name: String, hosts: String? = nil, days: ClosedRange<Double> = -1...100
        ) throws -> DqliteTLSConfiguration {
            let holder = try hosts.map { try Holder(node: name, hosts: [$0]) } ?? Holder(client: name)
            let valid =
                Date(
                    timeIntervalSinceNow: days.lowerBound * 86400)...Date(timeIntervalSinceNow: days.upperBound * 86400)
            let issued = try self.authority.issue(for: holder, valid: valid)
            let files = DqliteTLSConfiguration(
                certificate: "\(self.path)-\(name).crt", key: "\(self.path)-\(name).key", ca: self.path + ".crt")
            try issued.key.write(toFile: files.key, atomically: true, encoding: .utf8)
            try issued.certificate.write(toFile: files.certificate, atomically: true, encoding: .utf8)
            return files
        }
    }

    /// A node that requires TLS.
    struct SecureNode: Sendable {
        let running: RunningNode
        let authority: TestAuthority
        let folder: String
        let log: RecordedLog

        static let quiet = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }

        static func with(
            permissions: String? = nil, hosts: String = "127.0.0.1", days: ClosedRange<Double> = -1...100,
            change: @Sendable (inout DqliteNodeConfiguration) -> Void = { _ in },
            _ body: @Sendable @escaping (SecureNode) async throws -> Void
        ) async throws {
            try await withTemporaryDirectoryAsync { path in
                let (authority, log) = (try TestAuthority(in: path), RecordedLog())
                let tls = try authority.issue("node", hosts: hosts, days: days)
                try permissions?.write(toFile: path + "/permissions", atomically: true, encoding: .utf8)
                try await withNode(in: path + "/node", logger: Logger(label: "test") { _ in log }) {
                    ($0.tls, $0.permissionsFile) = (tls, permissions.map { _ in path + "/permissions" })
                    change(&$0)
                } _: {
                    try await body(SecureNode(running: $0, authority: authority, folder: path, log: log))
                }
            }
        }

        func connection<Value>(
            _ tls: DqliteTLSConfiguration?, database: String = "shop",
            encoding: DqliteConnectionConfiguration.Encoding = .protobuf,
            _ body: (DqliteConnection) async throws -> Value
        ) async throws -> Value {
            var configuration = DqliteConnectionConfiguration(encoding: encoding)
            (configuration.tls, configuration.connectTimeout, configuration.callTimeout) = (
                tls, .seconds(60), .seconds(60)
            )
            let connection = try await DqliteConnection.connect(
                to: self.running.address, database: database, configuration: configuration, logger: Self.quiet)
            defer { connection.drop() }
            return try await body(connection)
        }

        /// Returns the description of the error of a client, or an empty string if it can run a query.
        func failure(_ tls: DqliteTLSConfiguration?, encoding: DqliteConnectionConfiguration.Encoding = .protobuf) async
            -> String
        {
            do {
                _ = try await self.connection(tls, encoding: encoding) { try await $0.value("SELECT 1", as: Int.self) }
                return ""
            } catch {
                return "\(error)"
            }
        }

        /// Connects with NIO's own TLS, without the code under test, and without verifying the node.
        func raw<Value>(_ tls: DqliteTLSConfiguration?, _ body: (TestConnection) async throws -> Value) async throws
            -> Value
        {
            var configuration = TLSConfiguration.makeClientConfiguration()
            configuration.certificateVerification = .none
            if let tls {
                configuration.certificateChain = try NIOSSLCertificate.fromPEMFile(tls.certificate).map {
                    .certificate($0)
                }
                configuration.privateKey = .privateKey(try NIOSSLPrivateKey(file: tls.key, format: .pem))
            }
            let context = try NIOSSLContext(configuration: configuration)
            return try await TestConnection.with(
                self.running.address,
                initializer: {
                    try $0.pipeline.syncOperations.addHandler(
                        NIOSSLClientHandler(context: context, serverHostname: nil))
                },
                body)
        }
    }

    extension RecordedLog {
        /// Waits for a message at the level notice or above that contains a text, also in its metadata.
        func wait(for text: String) async throws {
            func matches() -> Bool {
                self.events.withLock { events in
                    events.contains { event in
                        event.level >= .notice
                            && ([event.message] + event.metadata.values.map { "\($0)" }).contains { $0.contains(text) }
                    }
                }
            }
            while !matches() { try await Task.sleep(for: .milliseconds(5)) }
        }
    }
#endif
