import DqliteFiles
package import DqliteMembership
import Synchronization

/// Follows the files of a ``DqliteTLSConfiguration``.
///
/// Nobody can replace a certificate and its key in one step. While the files do not fit together, the last ones that
/// did remain in use. A node also keeps them instead of a certificate that other nodes would reject.
package final class TLSCredentials: Sendable, CustomReflectable {
    private struct State {
        var contents: [[UInt8]] = []
        var outcome = Result<TLSContext, TLSFailure>.failure(TLSFailure("the certificates are not loaded yet"))
        var usable: TLSContext?
    }

    private static let maximumFileSize = 1 << 20
    private static let maximumShared = 64
    private static let shared = Mutex<[[String]: TLSCredentials]>([:])

    private let configuration: DqliteTLSConfiguration
    private let peerProtocol: String?
    private let files = SmallFile.Cache()
    private let state = Mutex(State())

    /// - Parameter peerProtocol: The name that connections to other nodes announce, or `nil` for a client.
    package init(_ configuration: DqliteTLSConfiguration, peerProtocol: String? = nil) {
        self.configuration = configuration
        self.peerProtocol = peerProtocol
    }

    /// Returns the context for a new connection of a client. Reads the three files, but parses them only if they have
    /// changed since another connection of this process.
    package static func context(for configuration: DqliteTLSConfiguration) throws(TLSFailure) -> TLSContext {
        let paths = [configuration.certificate, configuration.key, configuration.ca]
        let credentials = self.shared.withLock { shared in
            if let known = shared[paths] { return known }
            if shared.count >= self.maximumShared { shared = [:] }
            let credentials = TLSCredentials(configuration)
            shared[paths] = credentials
            return credentials
        }
        do { return try credentials.reload() } catch {
            guard let context = credentials.current else { throw error }
            return context
        }
    }

    /// The last usable content of the files, or `nil` if there has been none.
    package var current: TLSContext? { self.state.withLock { $0.usable } }

    /// Reads the files. Returns the same object as before unless they have changed.
    ///
    /// - Parameter objection: Returns why a changed certificate must not be used, or `nil` if it may.
    @discardableResult
    package func reload(objection: (TLSCertificate) -> String? = { _ in nil }) throws(TLSFailure) -> TLSContext {
        let contents = [
            try self.read(self.configuration.certificate, "certificate"), try self.read(self.configuration.key, "key"),
            try self.read(self.configuration.ca, "authority"),
        ]
        let outcome =
            self.state.withLock { $0.contents == contents ? $0.outcome : nil }
            ?? Result { () throws(TLSFailure) in
                try TLSContext(
                    self.configuration, certificate: contents[0], key: contents[1], ca: contents[2],
                    peerProtocol: self.peerProtocol)
            }
        let earlier = self.state.withLock { state in
            state.contents = contents
            state.outcome = outcome
            return state.usable
        }
        let context = try outcome.get()
        guard context !== earlier else { return context }
        if self.peerProtocol != nil, let earlier {
            // A single node works without trusting its own authority, and must be able to renew its certificate.
            if let flaw = earlier.distrust == nil ? context.flaw() : context.timeProblem { throw TLSFailure(flaw) }
        }
        if let reason = objection(context.own) { throw TLSFailure(reason) }
        self.state.withLock { $0.usable = context }
        return context
    }

    private func read(_ path: String, _ noun: String) throws(TLSFailure) -> [UInt8] {
        // The second form is Base64, as in the secrets of Kubernetes. Such a text must not appear in a message.
        guard !path.contains("-----BEGIN"), !path.hasPrefix("LS0tLS1CRUdJT") else {
            throw TLSFailure("the setting for the TLS \(noun) has the content of a file, but must be its path")
        }
        let bytes: [UInt8]
        do { bytes = try self.files.reread(path, limit: Self.maximumFileSize + 1) } catch {
            throw TLSFailure("cannot read the TLS \(noun) \(path.debugDescription): \(error.reason)")
        }
        guard bytes.count <= Self.maximumFileSize else { throw TLSFailure("\(path) has more than 1 MiB") }
        // The array has the capacity of the limit.
        return bytes.map(\.self)
    }

    // A program may log its whole configuration.
    package var customMirror: Mirror { Mirror(self, children: []) }
}
