/// Lists of little-endian words of 8 bytes.
extension [UInt8] {
    func word(_ position: Int) -> UInt64 {
        self.withUnsafeBytes { UInt64(littleEndian: $0.loadUnaligned(fromByteOffset: position * 8, as: UInt64.self)) }
    }

    mutating func append(word: UInt64) { Swift.withUnsafeBytes(of: word.littleEndian) { self += $0 } }
}
