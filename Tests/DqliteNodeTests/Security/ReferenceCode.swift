#if TLS
    import Crypto

    /// HMAC-SHA-256 from swift-crypto. It has its own file, because the node's type has the same name.
    func referenceCode(_ message: [UInt8], key: [UInt8]) -> [UInt8] {
        Array(HMAC<SHA256>.authenticationCode(for: message, using: SymmetricKey(data: key)))
    }
#endif
