#if os(Linux)
    import DqliteFraming
    import DqliteNode
    import DqliteProtocol
    import NIOCore
    import NodeProcess
    import TestTraits
    import Testing

    /// Clients read a result of 100 MB slowly. The node runs in its own process, so that its memory can be measured.
    @Suite(.exclusive, .realTime("the memory of a process"), .blocking, .timeLimit(.minutes(3)), .serialized)
    struct SlowReaderTests {
        private static let rowCount = 100_000

        /// A query that returns rows of about 1 KiB.
        private static let sql = """
            WITH RECURSIVE n(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM n LIMIT \(rowCount)) \
            SELECT x, printf('%01000d', x) FROM n
            """

        /// The number of bytes by which the node's memory may grow. This includes buffered parts of 64 KiB and memory
        /// that the allocator keeps.
        private static let bound = 8 << 20

        /// The client pauses after every 200 parts, while the test measures the node's memory.
        @Test(.fullSizeOnly) func slowReaderNeedsLittleMemoryWithDqliteEncoding() async throws {
            try await Tool.withNode { node in
                try await self.opened(node) { connection in
                    let before = try await self.sizeInUse(node)
                    try await connection.send(QuerySQLRequest(sql: Self.sql))
                    var rows = 0
                    var frames = 0
                    var largest = 0
                    var more = true
                    while more {
                        if frames % 200 == 0 { largest = max(largest, try await self.sizeInUse(node) - before) }
                        let part: RowsResponse = try await connection.response()
                        rows += part.values.count / 2
                        frames += 1
                        more = part.more
                    }
                    #expect(rows == Self.rowCount)
                    #expect(largest < Self.bound)
                }
            }
        }

        /// The client grants an unlimited window, and pauses after every 200 parts.
        @Test func slowReaderNeedsLittleMemoryWithProtobufEncoding() async throws {
            try await Tool.withNode { node in
                try await TestConnection.with(node.address) { connection in
                    try await connection.send(ByteBuffer(integer: Preface.protobuf, endianness: .little))
                    let open = Request(requestID: 1, body: .open(OpenRequest(name: "test")))
                    #expect(try await connection.call(open)?.message is DatabaseResponse)
                    let before = try await self.sizeInUse(node)
                    try await connection.send(
                        Request(
                            requestID: 2, sessionID: 1, window: .max, body: .querySQL(QuerySQLRequest(sql: Self.sql))))
                    var rows = 0
                    var parts = 0
                    var largest = 0
                    var more = true
                    while more {
                        if parts % 200 == 0 { largest = max(largest, try await self.sizeInUse(node) - before) }
                        guard case .rows(let part) = try await connection.response().body else { throw Unexpected() }
                        rows += part.values.count / 2
                        parts += 1
                        more = part.more
                    }
                    #expect(rows == Self.rowCount)
                    #expect(largest < Self.bound)
                }
            }
        }

        private func opened(_ node: ChildProcess, _ body: (TestConnection) async throws -> Void) async throws {
            try await TestConnection.with(node.address) { connection in
                try await connection.send(ByteBuffer(integer: Preface.dqlite, endianness: .little))
                #expect(try await connection.call(OpenRequest(name: "test")) == DatabaseResponse())
                try await body(connection)
            }
        }

        /// Runs requests on another connection while the slow client reads nothing. Returns the size of the node's
        /// memory after these requests.
        private func sizeInUse(_ node: ChildProcess) async throws -> Int {
            try await self.opened(node) { other in
                for _ in 0..<100 { _ = try await other.query("SELECT 1") }
            }
            return try node.residentSize()
        }
    }
#endif
