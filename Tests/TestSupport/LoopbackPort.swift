import Synchronization

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// A port on the loopback interface that stays reserved for the lifetime of this object. Linux refuses connections to
/// it, but macOS lets them wait. For a port that refuses them everywhere, use ``unassigned()``.
package final class LoopbackPort: Sendable {
    package let number: Int
    package let descriptor: CInt

    package struct Failed: Error { package var code: CInt }

    /// - Parameter number: The port number. Zero selects a free port.
    package init(_ number: Int = 0) throws {
        #if canImport(Glibc)
            let kind = CInt(SOCK_STREAM.rawValue)
        #else
            let kind = SOCK_STREAM
        #endif
        let descriptor = socket(AF_INET, kind, 0)
        guard descriptor >= 0 else { throw Failed(code: errno) }
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_port = in_port_t(number).bigEndian
        address.sin_addr.s_addr = in_addr_t(0x7f00_0001).bigEndian
        var size = socklen_t(MemoryLayout<sockaddr_in>.size)
        let isBound = withUnsafeMutablePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                bind(descriptor, $0, size) == 0 && getsockname(descriptor, $0, &size) == 0
            }
        }
        guard isBound else {
            let code = errno
            close(descriptor)
            throw Failed(code: code)
        }
        self.descriptor = descriptor
        self.number = Int(in_port_t(bigEndian: address.sin_port))
    }

    deinit { close(self.descriptor) }

    private static let searched = Atomic(Int.random(in: 0..<12_000))

    /// Returns the number of a free port on which a server can listen again after a restart.
    ///
    /// Each call returns another port. The system does not assign these ports to clients, which could otherwise take a
    /// port while its server restarts.
    package static func unassigned() -> Int {
        while true {
            let port = 20_000 + Self.searched.wrappingAdd(1, ordering: .relaxed).newValue % 12_000
            if (try? LoopbackPort(port)) != nil { return port }
        }
    }
}
