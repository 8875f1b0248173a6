import DqliteFraming
import DqliteProtocol
import DqliteThreads
import DqliteTransport
import NIOCore
import NIOPosix

/// Sends the requests of a client to other nodes, each on a new connection. It uses the protobuf encoding.
struct PeerClient: Sendable {
    /// Opens a connection that begins with a ``Greeting``.
    let dialPeer: DqliteNodeConfiguration.Dial
    private let dial: DqliteNodeConfiguration.Dial
    private let usesTLS: Bool
    /// The event loops for transfers and greetings.
    let eventLoops: any EventLoopGroup

    /// Creates the client of a program that is no node.
    init(dial: @escaping DqliteNodeConfiguration.Dial, usesTLS: Bool) {
        self.dial = dial
        self.dialPeer = dial
        self.usesTLS = usesTLS
        self.eventLoops = PeerEventLoop.group
    }

    /// - Parameter credentials: The certificates of the node, or `nil` if it has none.
    init(_ configuration: DqliteNodeConfiguration, _ credentials: TLSCredentials?) {
        let (plain, tls) = (configuration.plainDialing, configuration.outgoingTLS)
        func dialing(isForPeer: Bool) -> DqliteNodeConfiguration.Dial {
            guard let tls else { return plain }
            return Connector.encrypting(plain, tls, isForPeer: isForPeer) { credentials?.current }
        }
        self.dial = dialing(isForPeer: false)
        self.dialPeer = dialing(isForPeer: true)
        self.usesTLS = tls != nil
        self.eventLoops = configuration.eventLoops
    }

    /// Returns the response of the node at an address.
    ///
    /// - Throws: ``PeerClientError``, or the error of the connection.
    @discardableResult
    func ask<Message: RequestWithResponse>(
        _ address: String, _ request: Message, timeout: TimeAmount = .seconds(2)
    ) async throws -> Message.Response {
        let message: (any ResponseMessage)? = try await self.send(request.body, to: address, timeout: timeout)?.message
        guard let response = message as? Message.Response else { throw PeerClientError.unexpected }
        return response
    }

    /// Returns the responses of the nodes at these addresses, which are asked at the same time.
    func askAll<Message: RequestWithResponse>(
        _ addresses: [String], _ request: Message, timeout: TimeAmount = .seconds(2)
    ) async -> [String: Result<Message.Response, any Error>] {
        // Swift 6.3.1 crashes in optimized builds if these tasks return tuples with their results.
        let answers = Monitor<[String: Result<Message.Response, any Error>]>([:])
        await withDiscardingTaskGroup { group in
            for address in addresses {
                group.addTask {
                    do {
                        let response = try await self.ask(address, request, timeout: timeout)
                        answers.withLock { $0[address] = .success(response) }
                    } catch {
                        answers.withLock { $0[address] = .failure(error) }
                    }
                }
            }
        }
        return answers.withLock { $0 }
    }

    /// Returns the reports of the nodes at these addresses that take part in Raft, and respond within 2 seconds.
    func reports(of addresses: [String]) async -> [NodeReport] {
        await self.askAll(addresses, StatusRequest()).values.compactMap { try? $0.get().report }.filter { !$0.waiting }
    }

    /// Asks the nodes at these addresses for the leader, one after the other, and returns the leader's response.
    ///
    /// - Parameter check: Throws an error to skip the leader at an address.
    func askLeader<Message: RequestWithResponse>(
        knownTo addresses: [String], _ request: Message, check: (String) async throws -> Void = { _ in }
    ) async throws -> (response: Message.Response, leader: String) {
        var failure = PeerClientError.noLeader
        for address in addresses {
            try Task.checkCancellation()
            do {
                let leader = try await self.ask(address, LeaderRequest(), timeout: .seconds(1)).address
                if leader.isEmpty { continue }
                try await check(leader)
                return (try await self.ask(leader, request), leader)
            } catch PeerClientError.closed where !self.usesTLS {
                let hint = "if the cluster requires TLS, give this node certificates (--tls-certificate)"
                failure = .unreachable(address, reason: "\(PeerClientError.closed); \(hint)")
            } catch {
                failure = .unreachable(address, reason: error.connectionProblem)
            }
        }
        throw failure
    }

    private func send(_ request: Request.Body, to address: String, timeout: TimeAmount) async throws
        -> Response.Body?
    {
        // A leadership transfer must end even if the event loops of clients are blocked.
        let loop = PeerEventLoop.group.next()
        let connection = try await self.dial(address, loop).flatMapThrowing { channel in
            try channel.pipeline.syncOperations.addHandler(ByteToMessageHandler(EnvelopeDecoder(maximumSize: 64 << 20)))
            return try NIOAsyncChannel<ByteBuffer, ByteBuffer>(wrappingChannelSynchronously: channel)
        }.get()
        let deadline = NIODeadline.now() + timeout
        let timer = loop.scheduleTask(deadline: deadline) { connection.channel.close(promise: nil) }
        defer { timer.cancel() }
        return try await connection.executeThenClose { inbound, _ in
            var bytes = ByteBuffer(integer: Preface.protobuf, endianness: .little)
            bytes.writeEnvelope(Request(requestID: 1, body: request))
            // If the other node has already closed the connection, reading tells why.
            connection.channel.writeAndFlush(bytes, promise: nil)
            for try await envelope in inbound {
                let body = try envelope.protobufMessage(Response.self).body
                guard case .failure(let failure) = body else { return body }
                if failure.code == FailureCode.busy { throw PeerClientError.busy(failure.message) }
                throw PeerClientError.rejected(failure.message)
            }
            throw NIODeadline.now() < deadline ? PeerClientError.closed : PeerClientError.timeout
        }
    }
}

/// The reason why another node has not responded as expected.
enum PeerClientError: Error, CustomStringConvertible {
    case closed, timeout, unexpected, noLeader
    case rejected(String)
    /// The node does other work of this kind, such as adding another member.
    case busy(String)
    case unreachable(String, reason: String)

    var description: String {
        switch self {
        case .closed: "the connection was closed"
        case .timeout: "no response in time"
        case .unexpected: "unexpected type of response"
        case .noLeader: "the cluster has no leader; start a majority of its voters"
        case .rejected(let message), .busy(let message): message
        case .unreachable(let address, let reason): "cannot reach the node at \(address) or its leader: \(reason)"
        }
    }
}

extension ClusterRequest {
    /// The request for the members with their roles.
    static var members: ClusterRequest { ClusterRequest(format: 1) }
}
