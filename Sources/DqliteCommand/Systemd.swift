#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// The protocol of a unit with `Type=notify`; see sd_notify(3).
enum Systemd {
    /// Says that the service has started, and returns `false` if that fails.
    ///
    /// - Parameter path: The socket in `NOTIFY_SOCKET`. An abstract name begins with `@`.
    static func reportStart(to path: String) -> Bool {
        var address = sockaddr_un()
        let name: [UInt8] = path.hasPrefix("@") ? [0] + path.utf8.dropFirst() : Array(path.utf8)
        guard name.count < MemoryLayout.size(ofValue: address.sun_path) else { return false }
        address.sun_family = sa_family_t(AF_UNIX)
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: name) }
        #if canImport(Glibc)
            let descriptor: Int32 = socket(AF_UNIX, Int32(SOCK_DGRAM.rawValue), 0)
        #else
            let descriptor: Int32 = socket(AF_UNIX, SOCK_DGRAM, 0)
        #endif
        guard descriptor >= 0 else { return false }
        defer { close(descriptor) }
        // All bytes of an abstract name count, so the size must leave out the unused ones.
        let size: Int = MemoryLayout<sockaddr_un>.size - MemoryLayout.size(ofValue: address.sun_path) + name.count
        let message: [UInt8] = Array("READY=1".utf8)
        return withUnsafeBytes(of: address) { bytes in
            let target = bytes.baseAddress?.assumingMemoryBound(to: sockaddr.self)
            return sendto(descriptor, message, message.count, 0, target, socklen_t(size)) == message.count
        }
    }
}
