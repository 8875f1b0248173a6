/// The first 8 bytes of a connection, as a little-endian word. They select the encoding.
package enum Preface {
    /// The dqlite encoding.
    package static let dqlite: UInt64 = 1
    /// The dqlite encoding of versions before dqlite 1.0, in which the response to LeaderRequest has an older form.
    package static let dqliteLegacy: UInt64 = 0x8610_4dd7_6043_3fe5
    /// The protobuf encoding: the characters "dqlitep1".
    package static let protobuf: UInt64 = 0x3170_6574_696c_7164
    /// Messages between swift-dqlite nodes: the characters "dqliter1".
    package static let raft: UInt64 = 0x3172_6574_696c_7164
}
