package import DqliteRaft

/// Read indexes for this node and for its followers (rule 28).
extension RaftCore {
    /// A step in the exchange by which a follower gets a read index.
    package enum ReadEvent: Sendable {
        /// This node's reads need a request to the leader.
        case ask(NodeID, context: UInt64)
        case received(ReadIndexMessage, from: NodeID)
    }

    enum ReadAction: Sendable {
        case send(ReadIndexMessage, to: NodeID)
        /// Pass a result to this node's reads.
        case use(ReadResult)
    }

    /// Those who wait for a round of heartbeats.
    enum Reader: Sendable {
        case own(@Sendable (LogIndex?) -> Void)
        case follower(NodeID, context: UInt64)
    }

    /// Handles an event that causes no other work, which is the usual case. That saves most of the time of a read.
    ///
    /// - Returns: `nil` if the event has to go to ``handle(_:now:)``.
    mutating func shortcut(_ event: ReadEvent, now: MonotonicInstant) -> ReadAction? {
        switch event {
        case .ask: break
        case .received(.request(let request), let sender):
            guard !self.raft.isExposed(by: request.report), self.raft.hasAnnouncedCommit(to: sender) else { return nil }
        case .received(.result(let result), _): if self.raft.isExposed(by: result.report) { return nil }
        }
        self.raft.advance(to: now)
        return self.action(for: event, now: now)
    }

    mutating func handle(_ event: ReadEvent, now: MonotonicInstant) {
        switch event {
        case .ask: break
        case .received(.request(let request), _): self.raft.received(request.report)
        case .received(.result(let result), _): self.raft.received(result.report)
        }
        if let action = self.action(for: event, now: now) {
            self.actions.reads.append(action)
        } else if case .received(.request(let request), let sender) = event {
            self.beginRound(for: .follower(sender, context: request.context))
        }
    }

    /// Returns `nil` if a request needs a round of heartbeats.
    private mutating func action(for event: ReadEvent, now: MonotonicInstant) -> ReadAction? {
        switch event {
        case .ask(let leader, let context): return .send(.request(self.raft.readRequest(context)), to: leader)
        case .received(.result(var result), _):
            if !self.raft.mayUse(result) { result.index = nil }
            return .use(result)
        case .received(.request(let request), let sender):
            self.raft.noteReaders(of: sender)
            let index: LogIndex = self.raft.commitIndex
            let acceptsLease: Bool = !Freshness.isLinearizable(request.context) || !self.raft.needsRounds
            let result: ReadResult? =
                acceptsLease && self.raft.holdsLease(at: now, applied: index)
                ? ReadResult(context: request.context, index: index) : self.raft.answer(request, from: sender)
            return result.map { self.reply($0, to: sender) }
        }
    }

    private func reply(_ result: ReadResult, to node: NodeID) -> ReadAction {
        var result: ReadResult = result
        result.environment = self.settings.environment
        return .send(.result(result), to: node)
    }

    mutating func beginRound(for reader: Reader) {
        self.lastRead += 1
        do throws(RaftError) {
            try self.raft.readIndex(self.lastRead)
            self.reads[self.lastRead] = reader
        } catch {
            self.endRound(for: reader, index: nil)
        }
    }

    mutating func endRound(for reader: Reader, index: LogIndex?) {
        switch reader {
        case .own(let completion): self.actions.done.append { completion(index) }
        case .follower(let node, let context):
            self.actions.reads.append(self.reply(ReadResult(context: context, index: index), to: node))
        }
    }
}
