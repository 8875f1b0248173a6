import Synchronization

/// The secret of a cluster, and the forms in which other nodes may use it.
///
/// Earlier versions use a variable exactly as it is written, with a line break at its end, or with its quotes in a
/// settings file. They must be able to run in the same cluster as this version.
package struct ClusterSecret: Sendable, CustomStringConvertible, CustomReflectable {
    static let minimumSize = 16

    let bytes: [UInt8]
    /// The form that an earlier version uses with the same settings.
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

/// Chooses the form of the secret for each node that connects to this one.
///
/// The accepting side sends its proof first, and an earlier version accepts only its own form. So use the form that the
/// node last proved, in either direction. Until there is one, start with the written form, and switch between that and
/// the plain one whenever the node abandons a greeting.
final class PeerKeys: Sendable {
    let secret: ClusterSecret
    private let choices = Mutex<[UInt64: (key: [UInt8], isProven: Bool)]>([:])

    private static let maximumCount = 1024

    init(_ secret: ClusterSecret) { self.secret = secret }

    func key(for node: UInt64) -> [UInt8] { self.choices.withLock { $0[node]?.key } ?? self.secret.written }

    /// Records the key with which a node has proved that it knows the secret.
    func confirm(_ key: [UInt8], for node: UInt64) {
        self.choices.withLock { choices in
            if choices[node] == nil, choices.count >= Self.maximumCount { choices = [:] }
            choices[node] = (key, true)
        }
    }

    /// Records that a node did not respond to a proof with this key.
    func doubt(_ key: [UInt8], for node: UInt64) {
        self.choices.withLock { choices in
            // Anyone can claim an ID, so a failure never displaces a proven key.
            guard choices[node].map({ !$0.isProven }) ?? (choices.count < Self.maximumCount) else { return }
            choices[node] = (key == self.secret.written ? self.secret.bytes : self.secret.written, false)
        }
    }
}
