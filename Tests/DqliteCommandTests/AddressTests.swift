import Foundation
import NodeProcess
import TestSupport
import TestTraits
import Testing

@Suite(.exclusive, .timeLimit(.minutes(5)))
struct AddressTests {
    @Test func errorNamesEachAddressWithItsCause() async throws {
        try await Node.with { node in
            let (closed, url) = ("127.0.0.1:\(LoopbackPort.unassigned())", "tcp://\(node.address)")
            let ended = try await node.run([Node.program, "sql", "--members", "\(closed),\(url)", "shop", "SELECT 1"])
            #expect(ended.status == 1)
            #expect(ended.errors.contains("\(closed) accepts no connection: Connection refused\n"))
            #expect(ended.errors.contains("\(url) is a URL; write only HOST:PORT\n"))
        }
    }
}
