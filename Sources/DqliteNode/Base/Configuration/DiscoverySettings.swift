/// The parts of the search for members by their names that tests replace.
struct DiscoverySettings: Sendable {
    /// Returns the IP addresses of a host, or none if they are unknown. If this is `nil`, the node asks DNS.
    var resolve: (@Sendable (_ host: String) -> [String])?
    var settlingTime = Duration.seconds(5)
}
