import DqliteNode
import DqliteTesting
import Foundation
import NIOCore
import TestTraits
import Testing

// Only Linux can stop a socket from listening while another descriptor refers to it.
#if os(Linux)
    /// A program that contains a node can start other programs. Until such a child runs, it has all of the program's
    /// descriptors. Afterward, it keeps those without `FD_CLOEXEC`.
    @Suite(.exclusive, .realTime("the descriptors of real sockets"), .timeLimit(.minutes(2)))
    struct ListeningSocketTests {
        @Test func nodeListensAgainWhileChildHasItsSockets() async throws {
            try await DqliteTestCluster.with(nodes: 1) { cluster in
                let host = try #require(cluster.addresses.first?.host)
                await cluster.stop(1)
                try await cluster.start(1) { $0.httpAddress = .hostname(host, port: 0) }
                let sockets = Self.listeningSockets(on: host)
                try #require(sockets.count == 2)
                #expect(sockets.values.allSatisfy { fcntl($0, F_GETFD) == FD_CLOEXEC })
                let copies = sockets.values.map { fcntl($0, F_DUPFD_CLOEXEC, 0) }
                defer { for copy in copies { close(copy) } }
                let httpPort = try #require(sockets.keys.first { $0 != cluster.addresses.first?.port })

                await cluster.stop(1)
                #expect(Self.listeningSockets(on: host).isEmpty)
                try await cluster.start(1) { $0.httpAddress = .hostname(host, port: httpPort) }
                #expect(Set(Self.listeningSockets(on: host).keys) == Set(sockets.keys))
            }
        }

        /// Returns the descriptors with which this process listens on a host, by port.
        private static func listeningSockets(on host: String) -> [Int: CInt] {
            var sockets: [Int: CInt] = [:]
            let names = (try? FileManager.default.contentsOfDirectory(atPath: "/proc/self/fd")) ?? []
            for descriptor in names.compactMap({ CInt($0) }) {
                var (listens, flagSize) = (CInt(0), socklen_t(MemoryLayout<CInt>.size))
                // The compiler can attribute the initializer of this C type to a module that is not imported.
                var size = socklen_t(MemoryLayout<sockaddr_in>.size)
                var address = [UInt8](repeating: 0, count: Int(size))
                let hasName = address.withUnsafeMutableBytes {
                    getsockname(descriptor, $0.assumingMemoryBound(to: sockaddr.self).baseAddress, &size) == 0
                }
                let name = SocketAddress(address.withUnsafeBytes { $0.loadUnaligned(as: sockaddr_in.self) })
                guard hasName, name.ipAddress == host, let port = name.port,
                    getsockopt(descriptor, SOL_SOCKET, SO_ACCEPTCONN, &listens, &flagSize) == 0, listens != 0
                else { continue }
                sockets[port] = descriptor
            }
            return sockets
        }
    }
#endif
