import DqliteFiles

/// An error while sending, receiving, or installing a snapshot.
package struct SnapshotError: StorageError, Hashable, Sendable, CustomStringConvertible {
    package enum Code: Hashable, Sendable {
        /// The other node has violated the protocol.
        case malformed
        /// The snapshot exceeds a limit of this node.
        case limit
        /// The receiver has rejected the snapshot.
        case rejected
        /// The other node has reported an error.
        case peer
        /// The connection has closed or timed out.
        case connection
        /// This node has abandoned the snapshot.
        case cancelled
        /// The disk of this node has failed or is full.
        case disk
        /// A file of a received snapshot is damaged.
        case damaged
        /// A newer version has written the record of a received snapshot.
        case newer
        /// The engine cannot copy the databases.
        case engine
        /// The log cannot be changed.
        case log
    }

    package var code: Code
    /// A human-readable description of the error.
    package var message: String
    package let lacksSpace: Bool

    package init(_ code: Code, _ message: String, cause: (any Error)? = nil) {
        self.code = code
        self.message = message
        self.lacksSpace = cause?.isLackOfSpace ?? false
    }

    package var description: String { self.message }

    /// Runs file operations, and converts their error.
    static func onDisk<Value>(_ body: () throws -> Value) throws(SnapshotError) -> Value {
        do { return try body() } catch { throw error as? Self ?? Self(.disk, "\(error)", cause: error) }
    }
}
