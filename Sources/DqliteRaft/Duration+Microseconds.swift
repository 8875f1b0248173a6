extension Duration {
    /// The number of whole microseconds. Each round of heartbeats needs it, and dividing two durations is slow.
    package var wholeMicroseconds: Int64 {
        let (seconds, attoseconds) = self.components
        return seconds * 1_000_000 + attoseconds / 1_000_000_000_000
    }
}
