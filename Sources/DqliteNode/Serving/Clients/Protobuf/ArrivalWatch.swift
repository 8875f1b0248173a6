import DqliteWire
import NIOCore

/// Decides when to tell a client that its request is still arriving (rule 73). On a slow link, the client's liveness
/// checks wait behind that request, so the node cannot answer them.
struct ArrivalWatch {
    private static let interval: TimeAmount = .milliseconds(250)
    /// Cancel and Grant, which must get no response, are much shorter.
    private static let minimumSize = 1024

    private var nextReport: NIODeadline?

    /// Returns the ID of the request whose progress the node has to report now, or `nil`.
    ///
    /// - Parameter incomplete: The bytes that have arrived after the last complete envelope.
    mutating func received(_ incomplete: ByteBuffer, now: @autoclosure () -> NIODeadline) -> UInt64? {
        guard incomplete.readableBytes >= Self.minimumSize else {
            self.nextReport = nil
            return nil
        }
        let now: NIODeadline = now()
        if let nextReport = self.nextReport, now < nextReport { return nil }
        guard exchange(&self.nextReport, with: now + Self.interval) != nil else { return nil }
        return incomplete.withUnsafeReadableBytes { bytes -> UInt64? in
            // The length comes first. Encoders then write the fields in the order of their numbers.
            var reader = ProtobufReader(bytes, message: "Request")
            guard (try? reader.varint()) != nil, (try? reader.varint()) == 1 << 3 else { return nil }
            return try? reader.varint()
        }
    }
}
