import DqliteFraming
import DqliteProtocol
import DqliteThreads
import NIOCore

/// Sends requests in the protobuf encoding, mainly to let nodes describe their copies of the databases.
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
        return await self.ask(addresses, request, timeout: readsPages ? .hours(6) : .seconds(5))
    }

    /// Returns the reports of the nodes at these addresses that respond.
    func askForReports(_ addresses: [String]) async -> [NodeReport] {
        var request = ClusterRequest(format: 1)
        request.reportsStatus = true
        return await self.ask(addresses, request, timeout: .seconds(2)).values.compactMap {
            try? $0.get().reports.first
        }
    }

    private func ask(
        _ addresses: [String], _ request: ClusterRequest, timeout: TimeAmount
    ) async -> [String: Result<ServersResponse, any Error>] {
        // Swift 6.3.1 crashes in optimized builds if these tasks return tuples with their results.
        let answers = Monitor<[String: Result<ServersResponse, any Error>]>([:])
        await withDiscardingTaskGroup { group in
            for address in addresses {
                group.addTask {
                    do {
                        let body = try await self.send(.cluster(request), to: address, timeout: timeout)
                        guard case .servers(let response) = body else { throw ControlClientError.unexpected }
                        answers.withLock { $0[address] = .success(response) }
                    } catch {
                        answers.withLock { $0[address] = .failure(error) }
                    }
                }
            }
        }
        return answers.withLock { $0 }
    }

    /// Sends one request on a new connection, and returns the response unless it is a failure.
    @discardableResult
    func send(_ request: Request.Body, to address: String, timeout: TimeAmount) async throws -> Response.Body? {
        let loop = self.eventLoops.next()
        let connection = try await self.dial(address, loop).flatMapThrowing { channel in
            try channel.pipeline.syncOperations.addHandler(ByteToMessageHandler(EnvelopeDecoder(maximumSize: 64 << 20)))
            return try NIOAsyncChannel<ByteBuffer, ByteBuffer>(wrappingChannelSynchronously: channel)
        }.get()
        let timeout = loop.scheduleTask(in: timeout) {
            connection.channel.close(promise: nil)
        }
        defer { timeout.cancel() }
        return try await connection.executeThenClose { inbound, outbound in
            var bytes = ByteBuffer(integer: Preface.protobuf, endianness: .little)
            bytes.writeEnvelope(Request(requestID: 1, body: request))
            try await outbound.write(bytes)
            for try await envelope in inbound {
                let body = try envelope.protobufMessage(Response.self).body
                guard case .failure(let failure) = body else { return body }
                throw ControlClientError.failure(code: failure.code, message: failure.message)
            }
            throw ControlClientError.timeout
        }
    }
}

extension DqliteNodeConfiguration {
    var copyClient: CopyClient { CopyClient(dial: self.dialing, eventLoops: self.eventLoops) }
}
