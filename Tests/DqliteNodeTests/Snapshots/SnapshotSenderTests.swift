import DqliteProtocol
import DqliteRaft
import NIOCore
import NIOEmbedded
import TestTraits
import Testing

@testable import DqliteNode

/// The sender of a snapshot. The test acts as the receiver.
@Suite(.exclusive) struct SnapshotSenderTests {
    private final class Sending {
        let channel = EmbeddedChannel()
        let outcomes = Outcomes<Void>()
        let sender: SnapshotSender
        private var frames = SnapshotFrames()

        init(_ source: FakeSource = FakeSource(FakeSource.standard()), _ settings: SnapshotSettings = .init()) throws {
            self.sender = SnapshotSender(
                source: source, term: Term(3), metadata: SnapshotContent.metadata(at: LogIndex(9), term: Term(2)),
                settings: settings, threads: .ofEventLoop
            ) { [outcomes] in outcomes.add($0) }
            try self.channel.pipeline.syncOperations.addHandler(self.sender)
            try self.channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()
        }

        func next() throws -> SnapshotMessage? {
            while let bytes = try self.channel.readOutbound(as: ByteBuffer.self) { self.frames.add(bytes) }
            return try self.frames.next()
        }

        func respond(_ message: SnapshotMessage) throws {
            var buffer = ByteBuffer()
            try buffer.writeSnapshotMessage(message)
            try self.channel.writeInbound(buffer)
        }

        func accept() throws { try self.respond(.accepted(SnapshotAccepted(chunkSize: 1 << 20))) }
        func progress(_ size: UInt64) throws { try self.respond(.progress(SnapshotProgress(size: size))) }
    }

    @Test("the sender sends one message at a time and waits for its acknowledgment")
    func oneMessageAtATime() throws {
        var settings = SnapshotSettings()
        settings.pause = { _ in .zero }
        let sending = try Sending(FakeSource(FakeSource.standard()), settings)
        guard case .begin(let begin) = try sending.next() else { throw SnapshotError(.malformed, "no begin") }
        #expect(begin.lastIndex == 9)
        #expect(begin.size == 6)
        #expect(try sending.next() == nil)
        try sending.accept()
        let expected: [(SnapshotMessage, UInt64)] = [
            (.file(SnapshotFile(size: 10, name: "a.db")), 0), (.chunk(offset: 0, ByteBuffer(bytes: [1, 2, 3, 4])), 4),
            (.chunk(offset: 4, ByteBuffer(bytes: [5, 6])), 6), (.fileEnd(SnapshotFileEnd(intent: 12)), 6),
            (.file(SnapshotFile(size: 0, name: "b.db")), 6), (.fileEnd(SnapshotFileEnd(intent: 3)), 6),
        ]
        for (message, size) in expected {
            #expect(try sending.next() == message)
            #expect(try sending.next() == nil)
            try sending.progress(size)
        }
        #expect(try sending.next() == .end(SnapshotEnd(newestIntent: 12)))
        #expect(sending.outcomes.all.isEmpty)
        try sending.respond(.received(SnapshotReceived(lastIndex: 9)))
        #expect(sending.outcomes.all.count == 1)
        #expect(sending.outcomes.failures == [])
        #expect(!sending.channel.isActive)
    }

    @Test("a lost database is sent only after the receiver has accepted the loss")
    func lossNeedsConsent() throws {
        let blank = ByteBuffer(bytes: [0])
        let source = FakeSource([.file(name: "a", size: 1, oldestUsableCopy: LogIndex(7)), .bytes(blank)])
        let sending = try Sending(source)
        _ = try sending.next()
        try sending.accept()
        guard case .file(let file) = try sending.next() else { throw SnapshotError(.malformed, "no file") }
        #expect(file.oldestUsableCopy == 7)
        #expect(try sending.next() == nil)
        var response = ByteBuffer()
        for word: UInt64 in [70, 16, 0, 1] { response.writeInteger(word, endianness: .little) }
        try sending.channel.writeInbound(response)
        #expect(try sending.next() == .chunk(offset: 0, blank))
        #expect(sending.outcomes.failures == [])
    }

    @Test("the duration of the last chunk determines the pause before the next one")
    func pauseDuration() throws {
        var settings = SnapshotSettings()
        settings.pause = { $0 * 2 }
        let sending = try Sending(FakeSource(FakeSource.standard()), settings)
        _ = try sending.next()
        try sending.accept()
        _ = try sending.next()
        try sending.progress(0)
        guard case .chunk = try sending.next() else { throw SnapshotError(.malformed, "no chunk") }
        sending.channel.embeddedEventLoop.advanceTime(by: .milliseconds(30))
        try sending.progress(4)
        sending.channel.embeddedEventLoop.advanceTime(by: .milliseconds(59))
        #expect(try sending.next() == nil)
        sending.channel.embeddedEventLoop.advanceTime(by: .milliseconds(1))
        guard case .chunk = try sending.next() else { throw SnapshotError(.malformed, "no chunk") }
    }

    @Test(
        "the default pause halves the speed, but not below 20 MB per second",
        arguments: [(0, 0), (1, 1), (26, 26), (40, 12), (52, 0), (1000, 0)])
    func defaultPause(chunk: Int, pause: Int) {
        #expect(SnapshotSettings.defaultPause(lastChunk: .milliseconds(chunk)) == .milliseconds(pause))
    }

    @Test("chunks are not larger than the receiver allows")
    func chunkSize() {
        var machine = SnapshotSenderMachine(settings: SnapshotSettings(), lastIndex: LogIndex(9))
        #expect(
            machine.received(.accepted(SnapshotAccepted(chunkSize: 1000)), now: .now()) == .read(maximumSize: 1000))
        machine = SnapshotSenderMachine(settings: SnapshotSettings(), lastIndex: LogIndex(9))
        #expect(
            machine.received(.accepted(SnapshotAccepted(chunkSize: .max)), now: .now()) == .read(maximumSize: 1 << 20)
        )
    }

    @Test("an unexpected or invalid response ends the transfer")
    func unexpectedResponses() throws {
        let responses: [SnapshotMessage] = [
            .progress(SnapshotProgress(size: 0)), .received(SnapshotReceived(lastIndex: 9)),
            .accepted(SnapshotAccepted(chunkSize: 0)), .end(SnapshotEnd()), .file(SnapshotFile(size: 1, name: "a")),
        ]
        for response in responses {
            let sending = try Sending()
            try sending.respond(response)
            #expect(sending.outcomes.failures == [.malformed])
        }
        let sending = try Sending()
        try sending.accept()
        try sending.progress(1)
        #expect(sending.outcomes.failures == [.malformed])
        let noise = try Sending()
        try noise.channel.writeInbound(ByteBuffer(repeating: 0xff, count: 100))
        #expect(noise.outcomes.failures == [.malformed])
    }

    @Test("every failure is reported once")
    func failures() throws {
        let refused = try Sending()
        try refused.respond(.failed(SnapshotFailed(message: "no space left")))
        #expect(refused.outcomes.failures == [.peer])
        let cut = try Sending()
        try cut.channel.close().wait()
        #expect(cut.outcomes.failures == [.connection])
        let silent = try Sending()
        silent.channel.embeddedEventLoop.advanceTime(by: .seconds(60))
        #expect(silent.outcomes.failures == [.connection])
        let broken = try Sending(FakeSource([], failure: SnapshotError(.engine, "the engine is closed")))
        _ = try broken.next()
        try broken.accept()
        #expect(try broken.next() == .failed(SnapshotFailed(message: "the engine is closed")))
        #expect(broken.outcomes.failures == [.engine])
        let cancelled = try Sending()
        _ = try cancelled.next()
        cancelled.sender.cancel(because: "no longer the leader")
        #expect(try cancelled.next() == .failed(SnapshotFailed(message: "no longer the leader")))
        #expect(cancelled.outcomes.failures == [.cancelled])
    }
}
