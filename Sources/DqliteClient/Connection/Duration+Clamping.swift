import NIOCore

extension Duration {
    /// The nearest duration whose seconds fit into `Int64`. With other ones, `components` traps, and so does NIO.
    var representable: Duration { Swift.min(Swift.max(self, .seconds(Int64.min)), .seconds(Int64.max)) }
}

extension TimeAmount {
    /// Converts a time limit. NIO itself would turn a very large negative one into the longest positive one.
    init(clamping duration: Duration) { self.init(Swift.max(.zero, duration.representable)) }
}
