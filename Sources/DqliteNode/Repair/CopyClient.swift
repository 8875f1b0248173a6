import DqliteFraming
import DqliteProtocol
import DqliteThreads
import NIOCore

/// Asks nodes to describe their copies of the databases.
struct CopyClient: Sendable {
    let dial: DqliteNodeConfiguration.Dial
    let eventLoops: any EventLoopGroup

    /// Returns the responses of the nodes at these addresses, which are asked at the same time.
    ///
    /// - Parameters:
    ///   - index: The log index for the reports, or zero for each node's newest one.
    ///   - readsPages: Whether the nodes first verify all their files, which may take up to 6 hours.
    func ask(
        _ addresses: [String], at index: UInt64 = 0, readsPages: Bool = false
    ) async -> [String: Result<ServersResponse, any Error>] {
        var request = ClusterRequest(format: 1)
        (request.reportsCopy, request.copyIndex, request.readsPages) = (true, index, readsPages)
        // Swift 6.3.1 crashes in optimized builds if these tasks return tuples with their results.
        let answers = Monitor<[String: Result<ServersResponse, any Error>]>([:])
        await withDiscardingTaskGroup { [request] group in
            for address in addresses {
                group.addTask {
                    do {
                        let response = try await self.send(request, to: address)
                        answers.withLock { $0[address] = .success(response) }
                    } catch {
                        answers.withLock { $0[address] = .failure(error) }
                    }
                }
            }
        }
        return answers.withLock { $0 }
    }

    /// Sends a request in the protobuf encoding, because the dqlite encoding lacks its fields.
    private func send(_ request: ClusterRequest, to address: String) async throws -> ServersResponse {
        let loop = self.eventLoops.next()
        let connection = try await self.dial(address, loop).flatMapThrowing { channel in
            try channel.pipeline.syncOperations.addHandler(ByteToMessageHandler(EnvelopeDecoder(maximumSize: 64 << 20)))
            return try NIOAsyncChannel<ByteBuffer, ByteBuffer>(wrappingChannelSynchronously: channel)
        }.get()
        let timeout = loop.scheduleTask(in: request.readsPages ? .hours(6) : .seconds(5)) {
            connection.channel.close(promise: nil)
        }
        defer { timeout.cancel() }
        return try await connection.executeThenClose { inbound, outbound in
            var bytes = ByteBuffer(integer: Preface.protobuf, endianness: .little)
            bytes.writeEnvelope(Request(requestID: 1, body: .cluster(request)))
            try await outbound.write(bytes)
            for try await envelope in inbound {
                switch try envelope.protobufMessage(Response.self).body {
                case .servers(let response): return response
                case .failure(let failure):
                    throw ControlClientError.failure(code: failure.code, message: failure.message)
                default: throw ControlClientError.unexpected
                }
            }
            throw ControlClientError.timeout
        }
    }
}

extension DqliteNodeConfiguration {
    var copyClient: CopyClient { CopyClient(dial: self.dialing, eventLoops: self.eventLoops) }
}
