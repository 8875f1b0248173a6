package import NIOCore

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// The reason why a host has no known address.
package struct LookupError: Error, CustomStringConvertible {
    package var host: String
    package var reason: String

    package init(host: String, reason: String) {
        self.host = host
        self.reason = reason
    }

    package var description: String { "cannot resolve \(self.host): \(self.reason)" }
}

extension HostResolver {
    /// Asks the system's resolver for the addresses of a host. Blocks until DNS responds.
    package static func systemLookup(_ host: String) throws -> [SocketAddress] {
        var hints = addrinfo()
        #if canImport(Glibc)
            hints.ai_socktype = CInt(SOCK_STREAM.rawValue)
        #else
            hints.ai_socktype = SOCK_STREAM
        #endif
        var first: UnsafeMutablePointer<addrinfo>?
        let code = getaddrinfo(host, nil, &hints, &first)
        guard code == 0, let first else { throw LookupError(host: host, reason: String(cString: gai_strerror(code))) }
        defer { freeaddrinfo(first) }
        return sequence(first: first) { $0.pointee.ai_next }.compactMap { entry in
            let address = UnsafeRawPointer(entry.pointee.ai_addr)
            return switch entry.pointee.ai_family {
            case AF_INET: address.map { SocketAddress($0.load(as: sockaddr_in.self), host: host) }
            case AF_INET6: address.map { SocketAddress($0.load(as: sockaddr_in6.self), host: host) }
            default: nil
            }
        }
    }
}
