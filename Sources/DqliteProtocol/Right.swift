/// The right of a client. Each right includes the earlier ones. The schema says which one each request needs.
package enum Right: Comparable, Sendable {
    /// Find the leader, and manage the client's own connection. Every client of the authority may do this.
    case connect
    /// See the members and their state. Every client in the list may do this.
    case observe
    case read
    /// Change a database, create it, and delete it.
    case write
    /// Write every database, and change the cluster.
    case administer
}
