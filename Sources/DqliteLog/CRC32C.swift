internal import CChecksum

/// The CRC-32C (Castagnoli) checksum, which protects the files of a node.
package struct CRC32C {
    private var state: UInt32 = ~0

    /// Begins a checksum with its first bytes.
    package init(_ bytes: UnsafeRawBufferPointer) { self.update(bytes) }

    /// The checksum of all bytes so far.
    package var value: UInt32 { ~self.state }

    mutating func update(_ bytes: UnsafeRawBufferPointer) {
        self.state = dq_crc32c(self.state, bytes.baseAddress, bytes.count)
    }

    package static func checksum(_ bytes: [UInt8]) -> UInt32 { bytes.withUnsafeBytes { Self($0).value } }
}
