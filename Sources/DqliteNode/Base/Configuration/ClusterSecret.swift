/// The secret of a cluster, and the forms in which other nodes may use it.
///
/// The same line of settings can give two nodes different text: a settings file drops its quotes, but Docker's
/// `--env-file` keeps them.
package struct ClusterSecret: Sendable, CustomStringConvertible, CustomReflectable {
    static let minimumSize = 16

    let bytes: [UInt8]
    /// The setting exactly as it is written.
    let written: [UInt8]
    /// The secret that other nodes may still have while it is being replaced.
    var previous: [UInt8]?

    init(_ bytes: [UInt8], writtenAs written: [UInt8]? = nil) {
        self.written = written ?? bytes
        // The secret may be long enough only as it is written.
        self.bytes = bytes.count < Self.minimumSize && self.written.count >= Self.minimumSize ? self.written : bytes
    }

    /// The key of the second proof that a greeting offers, for a node that does not know the plain form.
    var alternative: [UInt8]? { self.previous ?? (self.written == self.bytes ? nil : self.written) }

    /// The keys with which another node may prove that it knows the secret.
    var keys: [[UInt8]] { [self.written, self.bytes, self.previous].compactMap(\.self) }

    static func withoutLineBreaks(_ bytes: [UInt8]) -> [UInt8] {
        var bytes = bytes
        while bytes.last == 10 || bytes.last == 13 { bytes.removeLast() }
        return bytes
    }

    // A program may log its whole configuration.
    package var description: String { "(hidden)" }
    package var customMirror: Mirror { Mirror(self, children: []) }
}
