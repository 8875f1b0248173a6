// Names of earlier releases.

@available(*, deprecated, renamed: "ProtobufMessage")
public typealias ProtobufEncodable = ProtobufMessage

// DqliteClient has a protocol with this name. An available alias would make it ambiguous in files that import both.
@available(*, unavailable, renamed: "DqliteMessage")
public typealias DqliteEncodable = DqliteMessage

extension ProtobufReader {
    @available(*, deprecated, message: "Use 'reserveCapacity(of:key:)'.")
    public func countOfNeighbours(_ key: UInt32) -> Int { self.countOfNeighbors(key) }
}
