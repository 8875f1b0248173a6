import DqliteFraming
package import DqliteProtocol
package import DqliteRaft
import DqliteWire
import NIOCore

/// The content of a frame between nodes.
package enum PeerMessage: Sendable {
    case raft(DqliteRaft.Message)
    case readIndex(ReadIndexMessage)
    case part(MessagePart)
    /// The heartbeat round of the message in the next frame, and other values that its frame does not contain.
    case round(MessageMark)
}

/// The values of a message that its frame does not contain.
package struct MessageMark: Hashable, Sendable {
    var round: UInt64 = 0
    /// How long the follower promises, or is asked to promise, not to vote for another node.
    var promise = Duration.zero
    /// See ``AppendEntries/previousChecksum``.
    var previousChecksum: UInt64 = 0
    var report = DataReport()
}

/// Encodes and decodes Raft messages. A frame consists of the message's code, the size of its header, the header, and a
/// payload.
enum RaftCodec {
    private enum Code {
        static let appendEntries: UInt64 = 1
        static let appendEntriesResult: UInt64 = 2
        static let requestVote: UInt64 = 3
        static let requestVoteResult: UInt64 = 4
        static let timeoutNow: UInt64 = 6
        static let messagePart: UInt64 = 32
        static let readIndexRequest: UInt64 = 33
        static let readIndexResult: UInt64 = 34
        static let roundMark: UInt64 = 35
        static let snapshotBegin: UInt64 = 64
        static let fetchDatabase: UInt64 = 73
    }

    private static let maximumHeaderSize: UInt64 = 4 << 20

    private static let disruptLeader: UInt64 = 1
    private static let preVote: UInt64 = 2
    private static let preVoteResult: UInt64 = 1

    // MARK: Writing

    /// Returns the frames of a message. If the message has a mark, the first frame contains it.
    static func frames(of message: DqliteRaft.Message, allocator: ByteBufferAllocator) -> [ByteBuffer] {
        guard let frame = Self.frame(message, allocator: allocator) else { return [] }
        guard let mark = Self.roundMark(of: message, allocator: allocator) else { return [frame] }
        return [mark, frame]
    }

    /// Returns the frame that contains the heartbeat round and the report of a message, or `nil` if it has neither.
    static func roundMark(of message: DqliteRaft.Message, allocator: ByteBufferAllocator) -> ByteBuffer? {
        var mark = RoundMark()
        switch message {
        case .appendEntries(let append):
            mark = RoundMark(
                round: append.round, promise: Self.microseconds(append.promise),
                previousChecksum: append.previousChecksum)
        case .appendEntriesResult(let result):
            mark = RoundMark(round: result.round, promise: Self.microseconds(result.promise))
        default: break
        }
        let report = message.report
        if mark.round == 0, report == DataReport() { return nil }
        mark.report = report
        return Self.frame(mark, allocator)
    }

    private static func microseconds(_ duration: Duration) -> UInt64 { UInt64(max(0, duration.wholeMicroseconds)) }

    /// Returns the frame of a message without its round, or `nil` for a snapshot, which uses a separate connection.
    static func frame(_ message: DqliteRaft.Message, allocator: ByteBufferAllocator) -> ByteBuffer? {
        switch message {
        case .requestVote(let vote):
            let flags = (vote.disruptLeader ? Self.disruptLeader : 0) | (vote.preVote ? Self.preVote : 0)
            return Self.frame(
                DqliteProtocol.RequestVote(
                    term: vote.term.rawValue, candidateID: vote.candidate.rawValue,
                    lastIndex: vote.lastLogIndex.rawValue, lastTerm: vote.lastLogTerm.rawValue, flags: flags),
                allocator)
        case .requestVoteResult(let result):
            return Self.frame(
                DqliteProtocol.RequestVoteResult(
                    term: result.term.rawValue, granted: result.granted,
                    flags: result.preVote ? Self.preVoteResult : 0), allocator)
        case .appendEntries(let append):
            let entries = append.entries.map { entry in
                LogEntry(
                    term: entry.term.rawValue, type: EntryType(rawValue: UInt32(entry.kind.rawValue)), data: entry.data)
            }
            return Self.frame(
                DqliteProtocol.AppendEntries(
                    term: append.term.rawValue, previousIndex: append.previousIndex.rawValue,
                    previousTerm: append.previousTerm.rawValue, commitIndex: append.leaderCommit.rawValue,
                    entries: entries), allocator)
        case .appendEntriesResult(let result):
            return Self.frame(
                DqliteProtocol.AppendEntriesResult(
                    term: result.term.rawValue, rejected: result.rejected.rawValue,
                    lastIndex: result.lastLogIndex.rawValue), allocator)
        case .timeoutNow(let timeout):
            return Self.frame(
                DqliteProtocol.TimeoutNow(
                    term: timeout.term.rawValue, lastIndex: timeout.lastLogIndex.rawValue,
                    lastTerm: timeout.lastLogTerm.rawValue), allocator)
        case .installSnapshot: return nil
        }
    }

    /// Returns the frame of a message, after that of its report if it has one.
    static func frame(_ message: ReadIndexMessage, allocator: ByteBufferAllocator) -> ByteBuffer? {
        var mark = RoundMark()
        let frame: ByteBuffer?
        switch message {
        case .request(let request):
            mark.report = request.report
            frame = Self.frame(
                ReadIndexRequest(
                    context: request.context, term: request.term.rawValue, lastIndex: request.lastIndex.rawValue),
                allocator)
        case .result(let result):
            mark.report = result.report
            frame = Self.frame(
                ReadIndexResult(
                    context: result.context, index: result.index?.rawValue ?? 0, term: result.term.rawValue,
                    environment: result.environment), allocator)
        }
        guard let frame, mark != RoundMark(), var both = Self.frame(mark, allocator) else { return frame }
        // If a link dropped only the mark, the receiver would miss the sightings.
        both.writeImmutableBuffer(frame)
        return both
    }

    /// Splits a frame into parts, and returns a frame for each part.
    static func parts(of frame: ByteBuffer, size: Int, allocator: ByteBufferAllocator) -> [ByteBuffer] {
        var rest = frame
        var parts: [ByteBuffer] = []
        while rest.readableBytes > 0, let piece = rest.readBytes(length: min(size, rest.readableBytes)) {
            let part = MessagePart(messageSize: UInt64(frame.readableBytes), data: piece)
            if let buffer = Self.frame(part, allocator) { parts.append(buffer) }
        }
        return parts
    }

    private static func frame(_ message: some DqliteMessage, _ allocator: ByteBufferAllocator) -> ByteBuffer? {
        guard let size = try? message.dqliteEncodedSize(revision: 0) else { return nil }
        var buffer = allocator.buffer(capacity: size)
        buffer.writeWithUnsafeMutableBytes(minimumWritableBytes: size) { memory in
            var writer = WordWriter(memory)
            message.encodeDqlite(into: &writer, revision: 0)
            return writer.count
        }
        return buffer
    }

    // MARK: Reading

    /// Returns `true` if the buffer begins with the first message of a snapshot.
    static func beginsSnapshot(_ buffer: ByteBuffer) -> Bool {
        buffer.getInteger(at: buffer.readerIndex, endianness: .little, as: UInt64.self) == Code.snapshotBegin
    }

    /// Returns `true` if the buffer begins with a request for a database.
    static func beginsFetch(_ buffer: ByteBuffer) -> Bool {
        buffer.getInteger(at: buffer.readerIndex, endianness: .little, as: UInt64.self) == Code.fetchDatabase
    }

    /// Returns `true` if the buffer begins with entries or with a part of a long message, which only a leader sends.
    static func beginsEntries(_ buffer: ByteBuffer) -> Bool {
        guard let code = buffer.getInteger(at: buffer.readerIndex, endianness: .little, as: UInt64.self) else {
            return false
        }
        return [Code.appendEntries, Code.messagePart].contains(code & 0xffff)
    }

    /// Returns the size of the first frame in a buffer, or `nil` if more bytes are needed to determine it.
    ///
    /// - Throws: ``WireError`` if the frame is invalid or too long.
    static func size(of buffer: ByteBuffer, maximumSize: Int) throws(WireError) -> Int? {
        let start = buffer.readerIndex
        guard let code: UInt64 = buffer.getInteger(at: start, endianness: .little),
            let length: UInt64 = buffer.getInteger(at: start + 8, endianness: .little)
        else { return nil }
        guard length > 0, length <= Self.maximumHeaderSize else { throw Self.error(.impossibleLength) }
        let header = Int(length)
        guard buffer.readableBytes >= 16 + header else { return nil }
        func word(_ offset: Int) throws(WireError) -> UInt64 {
            guard offset + 8 <= header,
                let word: UInt64 = buffer.getInteger(at: start + 16 + offset, endianness: .little)
            else { throw Self.error(.impossibleLength) }
            return word
        }
        var payload: UInt64 = 0
        switch code & 0xffff {
        case Code.appendEntries:
            let count = try word(32)
            guard count <= UInt64((header - 40) / 16) else { throw Self.error(.impossibleLength) }
            for position in 0..<Int(count) { payload += try word(48 + 16 * position) >> 32 }
        case Code.messagePart: payload = try word(8)
        default: break
        }
        guard payload <= UInt64(maximumSize) else { throw Self.error(.impossibleLength) }
        return 16 + header + Int(payload)
    }

    static func error(_ reason: WireError.Reason) -> WireError {
        WordReader(UnsafeRawBufferPointer(start: nil, count: 0), message: "RaftMessage").error(reason)
    }

    /// Decodes a complete frame.
    static func message(_ frame: ByteBuffer) throws(WireError) -> PeerMessage {
        guard let code: UInt64 = frame.getInteger(at: frame.readerIndex, endianness: .little) else {
            throw Self.error(.impossibleLength)
        }
        switch code & 0xffff {
        case Code.appendEntries:
            let append: DqliteProtocol.AppendEntries = try frame.dqliteMessage()
            guard append.previousIndex <= UInt64(Int64.max) - UInt64(append.entries.count) else {
                throw Self.error(.invalidValue)
            }
            var index = LogIndex(append.previousIndex)
            let entries = append.entries.map { entry in
                index = index.next
                return Entry(
                    index: index, term: Term(entry.term),
                    kind: .init(rawValue: UInt8(truncatingIfNeeded: entry.type.rawValue)), data: entry.data)
            }
            guard entries.allSatisfy({ (1...3).contains($0.kind.rawValue) }) else { throw Self.error(.invalidValue) }
            return .raft(
                .appendEntries(
                    DqliteRaft.AppendEntries(
                        term: Term(append.term), previousIndex: LogIndex(append.previousIndex),
                        previousTerm: Term(append.previousTerm), leaderCommit: LogIndex(append.commitIndex),
                        entries: entries)))
        case Code.appendEntriesResult:
            let result: DqliteProtocol.AppendEntriesResult = try frame.dqliteMessage()
            return .raft(
                .appendEntriesResult(
                    DqliteRaft.AppendEntriesResult(
                        term: Term(result.term), rejected: LogIndex(result.rejected),
                        lastLogIndex: LogIndex(result.lastIndex))))
        case Code.requestVote:
            let vote: DqliteProtocol.RequestVote = try frame.dqliteMessage()
            return .raft(
                .requestVote(
                    DqliteRaft.RequestVote(
                        term: Term(vote.term), candidate: NodeID(vote.candidateID),
                        lastLogIndex: LogIndex(vote.lastIndex), lastLogTerm: Term(vote.lastTerm),
                        disruptLeader: vote.flags & Self.disruptLeader != 0, preVote: vote.flags & Self.preVote != 0)))
        case Code.requestVoteResult:
            let result: DqliteProtocol.RequestVoteResult = try frame.dqliteMessage()
            return .raft(
                .requestVoteResult(
                    DqliteRaft.RequestVoteResult(
                        term: Term(result.term), granted: result.granted,
                        preVote: result.flags & Self.preVoteResult != 0)))
        case Code.timeoutNow:
            let timeout: DqliteProtocol.TimeoutNow = try frame.dqliteMessage()
            return .raft(
                .timeoutNow(
                    DqliteRaft.TimeoutNow(
                        term: Term(timeout.term), lastLogIndex: LogIndex(timeout.lastIndex),
                        lastLogTerm: Term(timeout.lastTerm))))
        case Code.roundMark:
            let mark: RoundMark = try frame.dqliteMessage()
            return .round(
                MessageMark(
                    round: mark.round, promise: .microseconds(Int64(clamping: mark.promise)),
                    previousChecksum: mark.previousChecksum, report: mark.report))
        case Code.messagePart: return .part(try frame.dqliteMessage())
        case Code.readIndexRequest:
            let request: ReadIndexRequest = try frame.dqliteMessage()
            return .readIndex(
                .request(
                    ReadRequest(
                        context: request.context, term: Term(request.term), lastIndex: LogIndex(request.lastIndex))))
        case Code.readIndexResult:
            let result: ReadIndexResult = try frame.dqliteMessage()
            let index = result.index == 0 ? nil : LogIndex(result.index)
            return .readIndex(
                .result(
                    ReadResult(
                        context: result.context, index: index, term: Term(result.term),
                        environment: result.environment)))
        default: throw Self.error(.invalidValue)
        }
    }
}

extension RoundMark {
    private static let damaged: UInt64 = 1
    private static let restored: UInt64 = 2
    private static let readsFlags: UInt64 = 4
    private static let allowsRepair: UInt64 = 8
    private static let cannotApply: UInt64 = 16
    private static let logIsFull: UInt64 = 32
    private static let urges: UInt64 = 128
    private static let isReceiving: UInt64 = 256
    private static let hasPulse: UInt64 = 512
    private static let isVoter: UInt64 = 1024
    private static let isStopping: UInt64 = 2048
    private static let dismisses: UInt64 = 4096
    private static let hasLostLog: UInt64 = 8192
    private static let hasPermissions: UInt64 = 16384
    /// The positions of two sizes in the flags. Each has 24 bits: one more than the size in KiB, or zero if unknown.
    private static let shifts: (log: UInt64, files: UInt64) = (16, 40)
    private static let sizeMask: UInt64 = 0xff_ffff

    private var capacity: Capacity {
        get {
            func size(at shift: UInt64) -> Int? {
                let bits = (self.flags >> shift) & Self.sizeMask
                return bits == 0 ? nil : Int(bits - 1) << 10
            }
            var capacity = Capacity()
            capacity.cannotApply = self.flags & Self.cannotApply != 0
            capacity.logIsFull = self.flags & Self.logIsFull != 0
            capacity.isReceiving = self.flags & Self.isReceiving != 0
            capacity.log = size(at: Self.shifts.log)
            capacity.files = size(at: Self.shifts.files)
            return capacity
        }
        set {
            func bits(_ size: Int?) -> UInt64 { size.map { min(UInt64(clamping: $0 >> 10) + 1, Self.sizeMask) } ?? 0 }
            if newValue.cannotApply { self.flags |= Self.cannotApply }
            if newValue.logIsFull { self.flags |= Self.logIsFull }
            if newValue.isReceiving { self.flags |= Self.isReceiving }
            self.flags |= bits(newValue.log) << Self.shifts.log | bits(newValue.files) << Self.shifts.files
        }
    }

    fileprivate var report: DataReport {
        get {
            var report = DataReport()
            report.isDamaged = self.flags & Self.damaged != 0
            report.isRestored = self.flags & Self.restored != 0
            report.capacity = self.capacity
            report.urges = self.flags & Self.urges != 0
            if self.flags & Self.readsFlags != 0 {
                report.repair = self.flags & Self.allowsRepair != 0 ? .proceed : .wait
            }
            report.sightings = [Sighting](directories: self.directories, pulses: self.pulses)
            report.pulse = self.flags & Self.hasPulse != 0 ? self.pulse : nil
            report.isVoter = self.flags & Self.isVoter != 0
            report.isStopping = self.flags & Self.isStopping != 0
            report.dismisses = self.flags & Self.dismisses != 0
            report.hasLostLog = self.flags & Self.hasLostLog != 0
            report.hasPermissions = self.flags & Self.hasPermissions != 0
            return report
        }
        set {
            self.flags = (newValue.isDamaged ? Self.damaged : 0) | (newValue.isRestored ? Self.restored : 0)
            if newValue.repair != .undecided { self.flags |= Self.readsFlags }
            if newValue.repair == .proceed { self.flags |= Self.allowsRepair }
            if newValue.urges { self.flags |= Self.urges }
            self.capacity = newValue.capacity
            if newValue.isVoter { self.flags |= Self.isVoter }
            if newValue.isStopping { self.flags |= Self.isStopping }
            if newValue.dismisses { self.flags |= Self.dismisses }
            if newValue.hasLostLog { self.flags |= Self.hasLostLog }
            if newValue.hasPermissions { self.flags |= Self.hasPermissions }
            self.directories = newValue.sightings.directoryBytes
            guard let pulse = newValue.pulse else { return }
            self.flags |= Self.hasPulse
            self.pulse = pulse
            self.pulses = newValue.sightings.pulseBytes
        }
    }
}
