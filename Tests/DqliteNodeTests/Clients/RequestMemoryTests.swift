import DqliteEngine
import DqliteFraming
import DqliteProtocol
import NIOCore
import NIOEmbedded
import TestTraits
import Testing

@testable import DqliteNode

@Suite(.exclusive) struct RequestMemoryTests {
    @Test func connectionsShareOneLimit() {
        let all = RequestMemory(limit: 300_000)
        var one = RequestMemory.Share(of: all)
        var two = RequestMemory.Share(of: all)
        // `#expect` would copy a share, which is noncopyable.
        let results = [
            one.update(200_000), two.update(200_000), two.update(RequestMemory.Share.harmless), one.update(0),
            two.update(200_000),
        ]
        #expect(results == [true, false, true, true, true])
        #expect(all.bytes == 200_000)
    }

    /// A connection that exceeds the limit receives a Failure and closes, which frees its share.
    @Test(arguments: [Preface.dqlite, Preface.protobuf])
    func connectionAboveLimitCloses(word: UInt64) throws {
        let test = try HandlerTest { $0.requestBytes = 100_000 }
        try test.send(word: word)
        var bytes = ByteBuffer()
        if word == Preface.dqlite {
            bytes.writeInteger(UInt32(1 << 20), endianness: .little)
            bytes.writeInteger(UInt32(RequestKind.execSQL.code!), endianness: .little)
        } else {
            // The length of the envelope, 4 MiB, as a varint.
            bytes.writeBytes([0x80, 0x80, 0x80, 0x02])
        }
        bytes.writeRepeatingByte(0, count: 90_000)
        try test.send(bytes)
        #expect(try test.received().readableBytes == 0)
        #expect(test.node.requestMemory.bytes >= 90_000)
        try test.send(ByteBuffer(repeating: 0, count: 20_000))
        if word == Preface.dqlite {
            let failure: FailureResponse = try test.response()
            #expect(failure.code == FailureCode.busy)
        } else {
            let responses = try test.envelopes()
            #expect(responses.map(\.requestID) == [0])
            guard case .failure(let failure) = responses.first?.body else { throw Unexpected() }
            #expect(failure.code == FailureCode.busy)
        }
        #expect(test.node.requestMemory.bytes == 0)
    }

    @Test(arguments: [Preface.dqlite, Preface.protobuf])
    func requestCountsUntilItEnds(word: UInt64) throws {
        let test = try HandlerTest()
        try test.send(word: word)
        let request = ExecSQLRequest(sql: String(repeating: "x", count: 90_000))
        if word == Preface.dqlite {
            #expect(try test.call(OpenRequest(name: "test")) == DatabaseResponse())
            try test.send(request)
        } else {
            try test.send(Request(requestID: 1, body: .open(OpenRequest(name: "test"))))
            try test.send(Request(requestID: 2, body: .execSQL(request)))
        }
        #expect(test.node.requestMemory.bytes >= 90_000)
        test.storage.sessions[0].sink.result(ResultResponse())
        test.channel.embeddedEventLoop.run()
        #expect(test.node.requestMemory.bytes == 0)
    }
}
