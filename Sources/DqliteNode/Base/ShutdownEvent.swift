/// An event for the handlers of all connections when the node shuts down.
enum ShutdownEvent: Sendable {
    /// Finish running requests, start no others, and close the connection.
    case drain
    /// Interrupt running requests, and close the connection.
    case interrupt
}
