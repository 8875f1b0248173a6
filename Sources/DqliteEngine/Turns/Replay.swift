internal import DqliteProtocol
internal import DqliteWire

/// Runs a ReplayRequest: each statement like a request of its own, and then the request's SQL (rule 86).
///
/// A session that holds the write lock stays on the lane's thread from one such statement to the next.
struct Replay: Sendable {
    /// A ReplayedStatement, which the engine can read as an ExecSQLRequest or a QuerySQLRequest.
    private struct Step: RequestBytes {
        let request: any RequestBytes
        let range: Range<Int>
        var isQuery = false
        var wantsDeclaredTypes = false
        var time: Int64 = 0
        var digest: [UInt8] = []

        func withUnsafeBytes<Result>(_ body: (UnsafeRawBufferPointer) -> Result) -> Result {
            self.request.withUnsafeBytes { body(UnsafeRawBufferPointer(rebasing: $0[self.range])) }
        }
    }

    let session: EngineSession
    let request: any RequestBytes
    let context: RequestContext
    let sink: any ResponseSink

    /// Runs the statements from an offset in the request on.
    func run(from offset: Int = 0) {
        let next: Step?
        do { next = try self.step(from: offset) } catch { return self.finish(as: .refuted) }
        guard let step = next else { return self.finish(as: .confirmed) }
        var context: RequestContext = ResponseRecorder.context(
            as: .replayed(time: step.time), wantsDeclaredTypes: step.wantsDeclaredTypes)
        context.timeout = self.context.timeout
        context.writeDenial = self.context.writeDenial
        let interrupt: @Sendable () -> Void = { self.session.interrupt() }
        let recorder = ResponseRecorder(interrupt: interrupt) { response in
            guard self.matches(response, step) else { return self.finish(as: .refuted) }
            self.run(from: step.range.upperBound)
        }
        self.session.run(
            step.isQuery ? .querySQL : .execSQL, revision: 0, request: step, context: context, sink: recorder)
    }

    private func matches(_ response: RecordedResponse?, _ step: Step) -> Bool {
        #if PlantedDefects
            if self.session.database.parts.configuration.defects.contains(.skipsComparison) { return response != nil }
        #endif
        return response?.digest == step.digest
    }

    private func finish(as role: TurnRole) {
        var context: RequestContext = self.context
        context.turn = role
        self.session.run(.execSQL, revision: 0, request: self.request, context: context, sink: self.sink)
    }

    /// Returns the first statement from an offset on, or `nil` if there is none.
    private func step(from offset: Int) throws(WireError) -> Step? {
        // The bytes stay at this address as long as the request exists.
        let bytes: UnsafeRawBufferPointer = self.request.withUnsafeBytes { $0 }
        var reader = ProtobufReader(
            UnsafeRawBufferPointer(rebasing: bytes[offset...]), message: ReplayRequest.messageName)
        while let key = try reader.nextKey() {
            guard key == ReplayRequest.ProtobufKey.statements else {
                try reader.skip(key)
                continue
            }
            let body: UnsafeRawBufferPointer = try reader.bytes()
            let end: Int = offset + reader.offset
            var step = Step(request: self.request, range: end - body.count..<end)
            var fields = ProtobufReader(body, message: ReplayedStatement.messageName)
            while let key = try fields.nextKey() {
                switch key {
                case ReplayedStatement.ProtobufKey.isQuery: step.isQuery = try fields.varint() != 0
                case ReplayedStatement.ProtobufKey.wantsDeclaredTypes:
                    step.wantsDeclaredTypes = try fields.varint() != 0
                case ReplayedStatement.ProtobufKey.timeMilliseconds: step.time = Int64(clamping: try fields.varint())
                case ReplayedStatement.ProtobufKey.digest: step.digest = Array(try fields.bytes())
                default: try fields.skip(key)
                }
            }
            return step
        }
        return nil
    }
}
