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
    ) async -> [String: Result<VerifyResponse, any Error>] {
        let request = VerifyRequest(index: index, readsPages: readsPages)
        return await self.ask(addresses, request, timeout: readsPages ? .hours(6) : .seconds(5))
    }

    /// Returns the reports of the nodes at these addresses that respond.
    func askForReports(_ addresses: [String]) async -> [NodeReport] {
        await self.ask(addresses, StatusRequest(), timeout: .seconds(2)).values.compactMap { try? $0.get().report }
    }

    private func ask<Message: FormerClusterRequest>(
        _ addresses: [String], _ request: Message, timeout: TimeAmount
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

    private func ask<Message: FormerClusterRequest>(
        _ address: String, _ request: Message, timeout: TimeAmount
    ) async throws -> Message.Response {
        var response: Message.Response?
        do {
            response = try await self.send(request.anyBody, to: address, timeout: timeout)?.message as? Message.Response
        } catch ControlClientError.failure(_, FailureResponse.unknownRequestMessage) {
            let body = try await self.send(.cluster(request.clusterRequest), to: address, timeout: timeout)
            if case .servers(let servers) = body { response = Message.response(in: servers) }
        }
        guard let response else { throw ControlClientError.unexpected }
        return response
    }

    /// Sends one request on a new connection, and returns the response unless it is a failure.
    @discardableResult
    func send(_ request: Request.AnyBody, to address: String, timeout: TimeAmount) async throws -> Response.AnyBody? {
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
            bytes.writeEnvelope(Request(requestID: 1, anyBody: request))
            try await outbound.write(bytes)
            for try await envelope in inbound {
                let body = try envelope.protobufMessage(Response.self).anyBody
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
