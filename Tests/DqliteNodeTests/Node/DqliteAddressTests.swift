import NIOCore
import TestTraits
import Testing

@testable import DqliteNode

@Suite(.exclusive) struct DqliteAddressTests {
    @Test(arguments: [
        ("127.0.0.1:9001", "127.0.0.1", 9001), ("localhost:0", "localhost", 0), ("[::1]:65535", "::1", 65535),
        ("db-1.example:80", "db-1.example", 80),
    ])
    func parsesHostAndPort(description: String, host: String, port: Int) throws {
        let address = try #require(DqliteAddress(description))
        #expect(address == .hostname(host, port: port))
        #expect(address.host == host && address.port == port)
        #expect(address.description == description)
    }

    @Test func parsesPathOfUnixDomainSocket() throws {
        let address = try #require(DqliteAddress("/run/dqlite:1.sock"))
        #expect(address == .unixDomainSocket(path: "/run/dqlite:1.sock"))
        #expect(address.host == nil && address.port == nil)
        #expect(address.description == "/run/dqlite:1.sock")
    }

    @Test(arguments: [
        "", ":", ":80", "host", "host:", "host:65536", "host:-1", "host:+1", "host:8x", "::1:80", "[]:1", "a\0:1",
        "/a\0",
    ])
    func rejectsInvalidText(description: String) {
        #expect(DqliteAddress(description) == nil)
    }

    @Test(arguments: [
        ("127.0.0.1", true), ("127.9.9.9", true), ("::1", true), ("::ffff:127.0.0.1", true), ("0.0.0.0", false),
        ("::", false), ("10.0.0.1", false), ("::ffff:10.0.0.1", false), ("fe80::1", false),
    ])
    func recognizesLoopbackAddresses(host: String, isLoopback: Bool) throws {
        #expect(try SocketAddress(ipAddress: host, port: 1).isLoopback == isLoopback)
    }
}
