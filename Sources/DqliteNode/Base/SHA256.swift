import CChecksum

/// SHA-256 (FIPS 180-4) and HMAC-SHA-256 (RFC 2104).
///
/// On Linux, swift-crypto compiles its own copy of BoringSSL, which takes minutes. Programs without TLS must not need
/// BoringSSL, and those with TLS would build it twice. The tests compare this code with swift-crypto.
enum SHA256 {
    static let size = 32
    private static let blockSize = 64

    static func hash(_ message: [UInt8]) -> [UInt8] {
        var (hash, digest) = (dq_sha256_begin(), [UInt8](repeating: 0, count: Self.size))
        dq_sha256_add(&hash, message, message.count)
        dq_sha256_end(hash, &digest)
        return digest
    }

    /// Returns the first four bytes of the hash, which a metric can hold.
    static func checksum(_ message: [UInt8]) -> UInt32 {
        Self.hash(message).prefix(4).reduce(0) { $0 << 8 | UInt32($1) }
    }

    /// Returns the HMAC-SHA-256 of a message.
    static func code(_ message: [UInt8], key: [UInt8]) -> [UInt8] {
        var block = key.count > Self.blockSize ? Self.hash(key) : key
        block.append(contentsOf: repeatElement(0, count: Self.blockSize - block.count))
        return Self.hash(block.map { $0 ^ 0x5c } + Self.hash(block.map { $0 ^ 0x36 } + message))
    }
}
