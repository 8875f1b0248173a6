internal import CChecksum

/// The same value as `CRC32C`, but with the instructions of the processor. Every replicated page passes through it.
package struct BodyChecksum {
    private var state: UInt32 = ~0

    package init(_ bytes: UnsafeRawBufferPointer) { self.update(bytes) }

    package var value: UInt32 { ~self.state }

    mutating func update(_ bytes: UnsafeRawBufferPointer) {
        self.state = dq_crc32c(self.state, bytes.baseAddress, bytes.count)
    }
}
