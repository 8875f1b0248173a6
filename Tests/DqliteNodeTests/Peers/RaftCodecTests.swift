import DqliteRaft
import NIOCore
import TestTraits
import Testing

@testable import DqliteNode

/// Compares the encoding of Raft messages with recorded frames of C dqlite, which uses the same format.
@Suite(.exclusive) struct RaftCodecTests {

    /// Returns an edit that clears bytes that the sender did not initialize.
    private static func clearing(_ ranges: Range<Int>...) -> (inout [UInt8]) -> Void {
        { bytes in for range in ranges { bytes.replaceSubrange(range, with: repeatElement(0, count: range.count)) } }
    }

    /// Adds the field `features`, which Raft 0.15 omits, so that the header has 32 bytes instead of 24.
    private static func addFeatures(_ bytes: inout [UInt8]) {
        bytes[8] += 8
        bytes += repeatElement(0, count: 8)
    }

    /// Checks that a message encodes to a recorded frame, and that the frame decodes to the message.
    ///
    /// - Parameter edits: Adjusts the recorded frame where the encodings are allowed to differ.
    private func expect(_ frame: String, is message: Message, edits: (inout [UInt8]) -> Void = { _ in }) throws {
        let recorded = try RecordedFrames.frame(frame)
        guard case .raft(let read) = try RaftCodec.message(ByteBuffer(bytes: recorded)) else {
            throw SnapshotError(.malformed, "the frame is not a Raft message")
        }
        var expected = recorded
        edits(&expected)
        let frames = RaftCodec.frames(of: message, allocator: ByteBufferAllocator())
        #expect(frames == [ByteBuffer(bytes: expected)], "\(frame)")
        #expect(try RaftCodec.size(of: ByteBuffer(bytes: recorded), maximumSize: 1 << 20) == recorded.count)
        #expect(RaftCodec.frames(of: read, allocator: ByteBufferAllocator()).count == 1)
        // Decoding keeps uninitialized bytes, so compare the message only if the frame needed no edits.
        if expected == recorded { #expect(read == message) }
    }

    @Test("votes and TimeoutNow have the same bytes as in C dqlite")
    func votes() throws {
        func vote(_ index: UInt64, disrupts: Bool = false, isPreVote: Bool = false) -> Message {
            .requestVote(
                RequestVote(
                    term: Term(2), candidate: NodeID(2), lastLogIndex: LogIndex(index), lastLogTerm: Term(1),
                    disruptLeader: disrupts, preVote: isPreVote))
        }
        try self.expect("9.49", is: vote(157, isPreVote: true))
        try self.expect("9.50", is: .requestVoteResult(RequestVoteResult(term: Term(2), granted: true, preVote: true)))
        try self.expect("9.51", is: vote(157))
        try self.expect(
            "9.52", is: .timeoutNow(TimeoutNow(term: Term(1), lastLogIndex: LogIndex(122), lastLogTerm: Term(1))))
        try self.expect("9.53", is: vote(122, disrupts: true))
    }

    @Test("AppendEntries and its response have the same bytes as in C dqlite")
    func appendEntries() throws {
        func append(_ previous: UInt64, _ term: UInt64, commit: UInt64, _ entries: [Entry] = []) -> Message {
            .appendEntries(
                AppendEntries(
                    term: Term(1), previousIndex: LogIndex(previous), previousTerm: Term(term),
                    leaderCommit: LogIndex(commit), entries: entries))
        }
        try self.expect("9.44", is: append(2, 1, commit: 2), edits: Self.clearing(0x38..<0x40))
        // C nodes encode configurations differently, so use the recorded bytes.
        let recorded = try RecordedFrames.frame("9.46")
        let configurations = [0x60..<0x88, 0x88..<0xc8].enumerated().map { place, range in
            Entry(
                index: LogIndex(UInt64(place) + 1), term: Term(1), kind: .configuration, data: Array(recorded[range]))
        }
        try self.expect(
            "9.46", is: append(0, 0, commit: 2, configurations),
            edits: Self.clearing(0x58..<0x60))
        let command = Array(try RecordedFrames.frame("9.48")[0x50...])
        try self.expect(
            "9.48", is: append(5, 1, commit: 5, [Entry(index: LogIndex(6), term: Term(1), data: command)]),
            edits: Self.clearing(0x48..<0x50))
        for (frame, rejected, last) in [("9.45", 2, 0), ("9.47", 0, 2), ("9.55", 0, 128)] as [(String, UInt64, UInt64)]
        {
            let result = AppendEntriesResult(
                term: Term(1), rejected: LogIndex(rejected), lastLogIndex: LogIndex(last))
            try self.expect(frame, is: .appendEntriesResult(result), edits: Self.addFeatures)
        }
    }

    @Test("a response's round and promise are sent in a separate frame before the response")
    func rounds() throws {
        let allocator = ByteBufferAllocator()
        var result = AppendEntriesResult(term: Term(1), lastLogIndex: LogIndex(2), round: 7, promise: .seconds(3))
        let frames = RaftCodec.frames(of: .appendEntriesResult(result), allocator: allocator)
        guard frames.count == 2, case .round(let mark) = try RaftCodec.message(frames[0]) else {
            throw SnapshotError(.malformed, "the round is missing")
        }
        #expect(mark == MessageMark(round: 7, promise: .seconds(3)))
        result.round = 0
        #expect(RaftCodec.frames(of: .appendEntriesResult(result), allocator: allocator) == [frames[1]])
    }

    @Test("a report follows the round, the promise, and the checksum")
    func reports() throws {
        var message = Message.requestVoteResult(RequestVoteResult(term: Term(2), granted: false))
        message.report.isDamaged = true
        message.report.repair = .proceed
        message.report.sightings = [
            Sighting(node: NodeID(3), directory: DirectoryID(rawValue: 9), pulse: 6, term: Term(2), index: LogIndex(70))
        ]
        message.report.pulse = 7
        (message.report.isVoter, message.report.isStopping, message.report.dismisses) = (true, true, true)
        var expected = ByteBuffer()
        for word: UInt64 in [35, 96, 0, 0, 0, 0b1_1110_0000_1101, 32, 3, 9, 2, 70, 7, 8, 6] {
            expected.writeInteger(word, endianness: .little)
        }
        #expect(RaftCodec.frames(of: message, allocator: ByteBufferAllocator()).first == expected)
        guard case .round(let mark) = try RaftCodec.message(expected) else {
            throw SnapshotError(.malformed, "the report is missing")
        }
        #expect(mark.report == message.report)
    }

    @Test("a follower's capacity is in the flags")
    func capacity() throws {
        var message = Message.appendEntriesResult(AppendEntriesResult(term: Term(2), lastLogIndex: .zero))
        (message.report.capacity.cannotApply, message.report.capacity.logIsFull) = (true, true)
        (message.report.capacity.log, message.report.capacity.files) = (3000, .max)
        message.report.urges = true
        message.report.capacity.isReceiving = true
        let frame = try #require(RaftCodec.frames(of: message, allocator: ByteBufferAllocator()).first)
        #expect(frame.getInteger(at: 40, endianness: .little, as: UInt64.self) == 0xffff_ff00_0003_01b0)
        guard case .round(let mark) = try RaftCodec.message(frame) else {
            throw SnapshotError(.malformed, "the report is missing")
        }
        (message.report.capacity.log, message.report.capacity.files) = (2048, Capacity.largestSize)
        #expect(mark.report == message.report)
    }

    @Test("only SnapshotBegin starts a snapshot; C dqlite's InstallSnapshot is rejected")
    func snapshots() throws {
        let begin = ByteBuffer(integer: UInt64(64), endianness: .little)
        #expect(RaftCodec.beginsSnapshot(begin))
        #expect(!RaftCodec.beginsSnapshot(begin.getSlice(at: 0, length: 7)!))
        let recorded = ByteBuffer(bytes: try RecordedFrames.frame("9.54"))
        #expect(!RaftCodec.beginsSnapshot(recorded))
        #expect(throws: (any Error).self) { try RaftCodec.message(recorded) }
    }
}
