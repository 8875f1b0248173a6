#if os(Linux)
    import Foundation
    import NodeProcess
    import TestTraits
    import Testing

    @Suite(.exclusive, .realTime("a terminal"), .timeLimit(.minutes(5)))
    struct EndedShellTests {
        @Test func shellConnectsAgainAfterItsSessionIsEnded() async throws {
            try await Node.with { node in
                let shell = try PseudoTerminal(node, hasEditor: false)
                try await shell.prompt()
                try await shell.enter("CREATE TABLE t (a);")
                let session = [Node.program, "session"]
                let list = try await node.run(session + ["list", "--members", node.address]).output
                let id = try #require(list.split(separator: "\n").first { $0.contains("CREATE") }?.prefix(12))
                #expect(try await node.run(session + ["end", "--members", node.address, String(id)]).status == 0)
                let failure = try await shell.enter("INSERT INTO t VALUES (1);")
                #expect(failure.contains("an administrator has ended") && failure.contains("Connecting again"))
                try await shell.enter("INSERT INTO t VALUES (2);")
                #expect(try await node.sql("SELECT sum(a) AS a FROM t").output == "a\n2\n")
            }
        }
    }
#endif
