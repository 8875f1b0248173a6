internal import DqliteWire

/// The start of a node's own files: eight characters that name the kind of the file, the number of its format, and a
/// checksum.
package enum FileFormat {
    /// Returns the format of a file if it is newer than this program knows. Nothing else can be said about such a file.
    ///
    /// A damaged number must not pass for a newer format. So this returns `nil` if the number is 256 or more, or if the
    /// checksum is right with a 1 in its place, which proves that the file has format 1.
    ///
    /// - Parameter bytes: The bytes that the checksum covers in format 1.
    package static func newer(in bytes: [UInt8]) -> UInt32? {
        guard bytes.count >= 16, bytes.starts(with: "dqlit".utf8) else { return nil }
        func number(at offset: Int) -> UInt32 {
            bytes[offset..<offset + 4].reversed().reduce(0) { $0 << 8 | UInt32($1) }
        }
        var unsealed = bytes
        unsealed.replaceSubrange(8..<16, with: [1, 0, 0, 0, 0, 0, 0, 0])
        let format = number(at: 8)
        return (2..<256).contains(format) && CRC32C.checksum(unsealed) != number(at: 12) ? format : nil
    }
}
