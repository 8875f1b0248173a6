#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// The parts of a certificate that decide what its owner may do.
package struct TLSCertificate: Sendable {
    /// The organizational unit that marks the certificate of a node.
    package static let nodeUnit = "dqlite-node"

    /// The common name. Without one, the first DNS name or URI.
    package var name: String
    /// Whether the certificate belongs to a node.
    package var isNode: Bool
    /// The DNS names and IP addresses for which the certificate is valid.
    package var hosts: [String]
    /// The distinguished names, in a form for comparisons and messages.
    var subject: String
    var issuer: String
    /// The first and the last second in which the certificate is valid, since 1970.
    var start: Int
    package var end: Int
    /// Whether the extended key usage allows each side of a connection.
    package var allowsServer: Bool
    package var allowsClient: Bool

    private static var now: Int { Int(time(nil)) }

    package var secondsLeft: Int { self.end - Self.now }

    /// Whether the last fifth of the certificate's life and its last 30 days have both begun. Tools that renew
    /// certificates usually do so earlier.
    package var expiresSoon: Bool { self.secondsLeft < min((self.end - self.start) / 5, 30 * 86_400) }

    /// Words such as "expires on 2030-01-02 at 03:04 UTC".
    package var expiry: String { "\(self.secondsLeft < 0 ? "expired" : "expires") on \(Self.date(self.end))" }

    /// Why the certificate is not valid now, or `nil` if it is.
    var timeProblem: String? {
        if self.secondsLeft < 0 { return self.expiry }
        return self.start > Self.now ? "is not valid before \(Self.date(self.start))" : nil
    }

    /// The name with quotes, and without characters that could affect a terminal.
    package var label: String { self.name.debugDescription }

    package var hostList: String {
        self.hosts.isEmpty ? "no host" : self.hosts.prefix(16).map(\.debugDescription).joined(separator: ", ")
    }

    /// Compares as RFC 9525 describes: a wildcard stands for the first label of a name.
    package func isValid(forHost host: String) -> Bool {
        if let address = Self.canonicalAddress(host) { return self.hosts.contains(address) }
        let host = Self.withoutFinalDot(host).lowercased()
        let wildcard = host.firstIndex(of: ".").map { "*" + host[$0...] }
        return self.hosts.lazy.map { $0.lowercased() }.contains { $0 == host || $0 == wildcard }
    }

    /// A host name may end with a dot, but a name in a certificate or in a handshake does not.
    static func withoutFinalDot(_ host: String) -> String { host.hasSuffix(".") ? String(host.dropLast()) : host }

    /// Returns the 4 or 16 bytes of an IP address, or `nil` if the text is none.
    package static func addressBytes(_ text: String) -> [UInt8]? {
        var bytes = [UInt8](repeating: 0, count: 16)
        if inet_pton(AF_INET, text, &bytes) == 1 { return Array(bytes[..<4]) }
        return inet_pton(AF_INET6, text, &bytes) == 1 ? bytes : nil
    }

    package static func addressText(_ bytes: [UInt8]) -> String? {
        var text = [CChar](repeating: 0, count: 64)
        guard [4, 16].contains(bytes.count), inet_ntop(bytes.count == 4 ? AF_INET : AF_INET6, bytes, &text, 64) != nil
        else { return nil }
        return String(decoding: text.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self)
    }

    private static func canonicalAddress(_ text: String) -> String? {
        self.addressBytes(text).flatMap(self.addressText)
    }

    private static func date(_ seconds: Int) -> String {
        var (time, parts) = (time_t(seconds), tm())
        gmtime_r(&time, &parts)
        func two(_ number: Int32) -> String { number < 10 ? "0\(number)" : "\(number)" }
        return "\(parts.tm_year + 1900)-\(two(parts.tm_mon + 1))-\(two(parts.tm_mday)) at "
            + "\(two(parts.tm_hour)):\(two(parts.tm_min)) UTC"
    }
}
