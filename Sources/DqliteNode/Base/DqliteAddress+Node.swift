import NIOCore

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

extension DqliteAddress {
    /// The wildcard hosts. A node can listen on them, but other machines cannot connect to them.
    static let wildcards: Set<String> = ["0.0.0.0", "::"]

    /// Whether only this machine can reach the address. Any name but `localhost` can stand for a network.
    var isLoopback: Bool {
        guard let host = self.host, host.lowercased() != "localhost" else { return true }
        return (try? SocketAddress(ipAddress: host, port: 0))?.isLoopback ?? false
    }

    /// Returns the host and the port. Throws an error for a Unix domain socket, because nodes do not support these.
    ///
    /// - Parameters:
    ///   - setting: The name of the setting that contains the address, for the error message.
    ///   - ports: The valid ports. Port 0 is valid only for an address on which a node listens.
    func tcpEndpoint(
        _ setting: String, ports: ClosedRange<Int> = 1...65535
    ) throws(DqliteNodeError) -> (host: String, port: Int) {
        guard case .hostname(let host, let port) = self.base else {
            let kind = self.description.contains("://") ? "URL" : "Unix domain socket"
            throw DqliteNodeError(
                .invalidConfiguration, "\(setting) is the \(kind) \(self), which nodes do not support; use HOST:PORT")
        }
        guard !host.isEmpty, !host.utf8.contains(0) else {
            throw DqliteNodeError(.invalidConfiguration, "\(setting) has no valid host")
        }
        guard ports.contains(port) else {
            throw DqliteNodeError(
                .invalidConfiguration,
                "\(setting) has port \(port); use a port from \(ports.lowerBound) to \(ports.upperBound)")
        }
        return (host, port)
    }
}

extension SocketAddress {
    /// Whether only this machine can reach the address.
    var isLoopback: Bool {
        guard let address = self.ipAddress else { return self.protocol == .unix }
        var bytes = [UInt8](repeating: 0, count: 16)
        if inet_pton(AF_INET, address, &bytes) == 1 { return bytes[0] == 127 }
        guard inet_pton(AF_INET6, address, &bytes) == 1 else { return false }
        let isMappedLoopback =
            bytes[..<12].elementsEqual([0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff]) && bytes[12] == 127
        return isMappedLoopback || bytes[..<15].allSatisfy { $0 == 0 } && bytes[15] == 1
    }
}
