import DqliteLog
import DqliteProtocol
import DqliteRaft
import DqliteTransport
import Logging
import NIOCore
import NIOPosix

/// Tells the other voters how much a node with a damaged log can still have, so that they need not wait for it if they
/// have all of that (rule 47).
struct DamagedVoter: Sendable {
    private let greeter: Greeter
    private let answer: DqliteRaft.RequestVote
    private let logger: Logger

    /// Returns `nil` if the files beside the log cannot be read either. Blocks on disk I/O.
    ///
    /// - Parameter node: The settings for greetings. The files give the rest, because the identity may be damaged too.
    init?(_ remains: LogRemains?, in directory: DataDirectory, _ node: Greeter.Node, logger: Logger) {
        guard let answer = remains?.answer, let id = answer.directory, let cluster = remains?.witnessState?.cluster
        else { return nil }
        var node: Greeter.Node = node
        node.id = answer.candidate.rawValue
        node.directory = id
        node.address = (try? directory.identity())?.address ?? node.address
        node.moves = Moves(bytes: (try? directory.moveRecord())?.moves ?? [])
        self.greeter = Greeter(node, cluster: cluster, logger: logger)
        self.answer = answer
        self.logger = logger
    }

    /// Sends the answer to the nodes of its cluster at these addresses. It does not matter if some of them miss it.
    func answer(at addresses: [String], with peers: PeerClient) async {
        await withDiscardingTaskGroup { group in
            for address in addresses {
                group.addTask {
                    do { try await self.answer(at: address, with: peers) } catch {
                        self.logger.debug(
                            "Cannot tell a member what is left of the log",
                            metadata: ["server.address": "\(address)", "error": "\(error.connectionProblem)"])
                    }
                }
            }
        }
    }

    private func answer(at address: String, with peers: PeerClient) async throws {
        // The log may have lost the IDs of the members.
        let other: PeerHello = try await peers.dialPeer(address, PeerEventLoop.group.next()).flatMap { channel in
            self.greeter.introduce(to: channel).always { _ in channel.close(promise: nil) }
        }.get()
        guard other.cluster == self.greeter.cluster else { return }
        try await peers.dialPeer(address, PeerEventLoop.group.next())
            .flatMap { self.greeter.greet($0, expecting: other.serverID) }
            .flatMap { channel in
                var bytes = ByteBuffer()
                for frame in RaftCodec.frames(of: .requestVote(self.answer), allocator: channel.allocator) {
                    bytes.writeImmutableBuffer(frame)
                }
                return channel.writeAndFlush(bytes).always { _ in channel.close(promise: nil) }
            }.get()
    }
}
