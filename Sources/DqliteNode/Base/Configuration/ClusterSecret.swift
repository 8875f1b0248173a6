/// The secret of a cluster, and the forms in which other nodes may use it.
///
/// A node offers only the plain form. A node of 0.9.0 offers a variable exactly as it is written, with a line break at
/// its end, or with its quotes in a settings file, so those forms are accepted too.
package struct ClusterSecret: Sendable, CustomStringConvertible, CustomReflectable {
    static let minimumSize = 16

    let bytes: [UInt8]
    /// The form that a node of 0.9.0 offers with the same settings.
    let written: [UInt8]
    /// The secret that other nodes may still have while it is being replaced.
    var previous: [UInt8]?

    init(_ bytes: [UInt8], writtenAs written: [UInt8]? = nil) {
        self.written = written ?? bytes
        // The secret may be long enough only as it is written.
        self.bytes = bytes.count < Self.minimumSize && self.written.count >= Self.minimumSize ? self.written : bytes
    }

    /// The keys with which another node may prove that it knows the secret.
    var keys: [[UInt8]] {
        [self.written, self.bytes, self.bytes + [10], self.bytes + [13, 10], self.previous].compactMap(\.self)
    }

    static func withoutLineBreaks(_ bytes: [UInt8]) -> [UInt8] {
        var bytes = bytes
        while bytes.last == 10 || bytes.last == 13 { bytes.removeLast() }
        return bytes
    }

    // A program may log its whole configuration.
    package var description: String { "(hidden)" }
    package var customMirror: Mirror { Mirror(self, children: []) }
}
