/// A level of permission that a client has. Each right includes those above it in this list. The protocol's files in
/// `schema/` say which right each request needs.
package enum Right: Comparable, Sendable {
    /// Find the leader, and manage the client's own connection. Every client that the node has authenticated may do
    /// this, even if the node's permissions do not name it.
    case connect
    /// See the members and their state. Every client that the node's permissions name may do this.
    case observe
    case read
    /// Change a database, create it, and delete it.
    case write
    /// Write every database, and change the cluster.
    case administer
}
