import DqliteFraming
import DqliteProtocol
import NIOCore
import NIOEmbedded
import TestTraits
import Testing

@testable import DqliteNode

@Suite(.exclusive) struct ArrivalTests {
    /// Sends most of a request in 8 pieces, and returns the bytes with which the node responds.
    private func responses(to body: Request.Body, pause: TimeAmount) throws -> [UInt8] {
        let test = try HandlerTest()
        try test.send(word: Preface.protobuf)
        var bytes = ByteBuffer()
        bytes.writeEnvelope(Request(requestID: 300, body: body))
        let size: Int = (bytes.readableBytes - 1) / 8
        for index in 0..<8 {
            try test.send(#require(bytes.getSlice(at: index * size, length: size)))
            test.channel.embeddedEventLoop.advanceTime(by: pause)
        }
        return [UInt8](buffer: try test.received())
    }

    @Test func nodeReportsThatASlowRequestArrives() throws {
        let body: Request.Body = .execSQL(ExecSQLRequest(sql: String(repeating: " ", count: 16_000)))
        // The length, request 300, and `more`.
        let report: [UInt8] = [5, 0x08, 0xac, 0x02, 0x18, 1]
        #expect(try self.responses(to: body, pause: .milliseconds(100)) == report + report)
        #expect(try self.responses(to: body, pause: .milliseconds(10)) == [])
    }

    @Test func slowGrantGetsNoResponse() throws {
        #expect(try self.responses(to: .grant(GrantRequest(requestID: 1, bytes: 1)), pause: .seconds(1)) == [])
    }
}
