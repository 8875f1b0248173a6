import NIOCore

extension Duration {
    /// The nearest duration whose seconds fit into `Int64`. With other ones, `components` traps, and so does NIO.
    var representable: Duration { Swift.min(Swift.max(self, .seconds(Int64.min)), .seconds(Int64.max)) }
}

extension TimeAmount {
    init(clamping duration: Duration) { self.init(duration.representable) }
}
