#if TLS
    import DqliteClient
    import DqliteFraming
    import DqliteProtocol
    import DqliteWire
    import Foundation
    import NIOCore
    import Synchronization
    import TestTraits
    import Testing

    @testable import DqliteNode

    @Suite(.exclusive, .timeLimit(.minutes(3)))
    struct PermissionTests {
        private static let list =
            "reader read shop\nwriter write shop\nadministrator administer\nneighbor write other\n"

        enum Sender: String, CaseIterable, Comparable {
            case withoutCertificate, ofOtherAuthority, expired, unlisted, neighbor, reader, writer, administrator

            static func < (left: Self, right: Self) -> Bool {
                allCases.firstIndex(of: left)! < allCases.firstIndex(of: right)!
            }
        }

        /// Returns requests of a kind, each with the least sender that may send it, as `docs/security.md` says.
        private static func samples(of kind: RequestKind) -> [(any RequestMessage, Sender)] {
            let (select, insert) = ("SELECT a FROM t", "INSERT INTO t VALUES (1) RETURNING a")
            let piece = Upload(name: "shop", fileID: 1, cancels: true)
            return switch kind {
            case .cancel: [(CancelRequest(requestID: 99), .unlisted)]
            case .grant: [(GrantRequest(requestID: 99, bytes: 1), .unlisted)]
            case .closeSession: [(CloseSessionRequest(), .unlisted)]
            case .leader: [(LeaderRequest(), .unlisted)]
            case .client: [(ClientRequest(), .unlisted)]
            case .heartbeat: [(HeartbeatRequest(), .unlisted)]
            case .interrupt: [(InterruptRequest(), .unlisted)]
            case .connect: [(ConnectRequest(), .unlisted)]
            case .open:
                [
                    (OpenRequest(name: "shop"), .reader), (OpenRequest(name: "file:sh%6fp?mode=rw"), .reader),
                    (OpenRequest(name: "shop2"), .administrator),
                ]
            case .prepare: [(PrepareRequest(sql: insert), .reader)]
            case .exec: [(ExecRequest(statementID: 0), .reader), (ExecRequest(statementID: 1), .writer)]
            case .query: [(QueryRequest(statementID: 0), .reader), (QueryRequest(statementID: 1), .writer)]
            case .finalize: [(FinalizeRequest(statementID: 0), .reader)]
            case .execSQL:
                [(ExecSQLRequest(sql: select), .reader), (ExecSQLRequest(sql: select + ";" + insert), .writer)]
            case .querySQL: [(QuerySQLRequest(sql: select), .reader), (QuerySQLRequest(sql: insert), .writer)]
            case .dump: [(DumpRequest(name: "shop"), .reader), (DumpRequest(name: "file:secret"), .administrator)]
            case .deleteDatabase: [(DeleteDatabaseRequest(name: "shop"), .writer)]
            case .describe: [(DescribeRequest(), .neighbor)]
            case .cluster: [(ClusterRequest(format: 1), .neighbor)]
            case .status: [(StatusRequest(), .neighbor)]
            case .listDatabases: [(ListDatabasesRequest(), .neighbor)]
            case .verify: [(VerifyRequest(), .administrator)]
            case .resumeCluster: [(ResumeClusterRequest(), .administrator)]
            case .raiseVersion: [(RaiseVersionRequest(), .administrator)]
            case .listSessions: [(ListSessionsRequest(), .administrator)]
            case .listCosts: [(ListCostsRequest(), .administrator)]
            case .endSession: [(EndSessionRequest(), .administrator)]
            case .upload: [(UploadRequest(piece: piece), .writer)]
            case .resolve: [(ResolveRequest(session: 1, sequence: 1), .writer)]
            case .resolveRows: [(ResolveRowsRequest(write: ResolveRequest(session: 1, sequence: 1)), .writer)]
            case .awaitChange: [(AwaitChangeRequest(), .reader)]
            case .atomicBatch:
                [
                    (AtomicBatchRequest(statements: [.init(sql: select)]), .reader),
                    (AtomicBatchRequest(statements: [.init(sql: select), .init(sql: insert)]), .writer),
                ]
            case .optimisticBatch:
                [
                    (OptimisticBatchRequest(statements: [.init(sql: select)]), .reader),
                    (OptimisticBatchRequest(statements: [.init(sql: insert)]), .writer),
                ]
            case .beginTurn: [(BeginTurnRequest(ticket: 1), .writer)]
            case .replay: [(ReplayRequest(sql: select), .reader), (ReplayRequest(sql: insert), .writer)]
            case .resumeSession: [(ResumeSessionRequest(), .reader)]
            case .add: [(AddRequest(serverID: 1, address: "127.0.0.1:1"), .administrator)]
            case .assign: [(AssignRequest(serverID: 9, role: .standby), .administrator)]
            case .remove: [(RemoveRequest(serverID: 9), .administrator)]
            case .transfer: [(TransferRequest(serverID: 9), .administrator)]
            case .weight: [(WeightRequest(weight: 1), .administrator)]
            }
        }

        private enum Outcome: Equatable { case disconnected, denied, served }

        /// Sends a request after those that it depends on. Returns `nil` if the encoding lacks it.
        private static func outcome(
            of request: any RequestMessage, isProtobuf: Bool, on connection: TestConnection
        ) async throws -> Outcome? {
            let kind = type(of: request).kind
            if !isProtobuf, kind.code == nil || (try? request.dqliteBytes()) == nil { return nil }
            var requests: [any RequestMessage] = [request]
            if kind.message.needsDatabase {
                let prepared = ["SELECT a FROM t", "INSERT INTO t VALUES (1) RETURNING a"].map {
                    PrepareRequest(sql: $0)
                }
                requests = [OpenRequest(name: "shop")] + prepared + requests
            }
            // These have no response.
            if kind == .cancel || kind == .grant { requests.append(LeaderRequest()) }
            try? await connection.send(
                ByteBuffer(integer: isProtobuf ? Preface.protobuf : Preface.dqlite, endianness: .little))
            for (number, request) in requests.enumerated() {
                var failure: FailureResponse?
                if isProtobuf {
                    try? await connection.send(
                        Request(requestID: UInt64(number + 1), sessionID: 1, body: request.body))
                    if [.cancel, .grant].contains(type(of: request).kind) { continue }
                    guard let body = try await connection.envelope()?.response.body else { return .disconnected }
                    if case .failure(let response) = body { failure = response }
                } else {
                    try? await connection.send(request)
                    guard let frame = try await connection.frame() else { return .disconnected }
                    if frame.header.code == ResponseKind.failure.code { failure = try frame.message() }
                }
                if failure?.code == FailureCode.notAuthorized { return .denied }
                if kind.message.needsDatabase && kind.code != nil || kind == .open || kind == .deleteDatabase {
                    #expect(failure == nil, "\(request)")
                }
            }
            return .served
        }

        @Test(arguments: Sender.allCases)
        func everyRequestIsChecked(sender: Sender) async throws {
            try await SecureNode.with(permissions: Self.list) { node in
                let tls: DqliteTLSConfiguration? =
                    switch sender {
                    case .withoutCertificate: nil
                    case .ofOtherAuthority: try TestAuthority(in: node.folder, named: "other").issue("administrator")
                    case .expired: try node.authority.issue("administrator", days: -2 ... -1)
                    default: try node.authority.issue(sender.rawValue)
                    }
                try await node.connection(node.authority.issue("other-node", hosts: "a")) { owner in
                    try await owner.execute("CREATE TABLE t (a)")
                    for kind in RequestKind.allCases.filter({ $0 != .deleteDatabase }) + [.deleteDatabase] {
                        for (request, least) in Self.samples(of: kind) {
                            let expected: Outcome =
                                sender < .unlisted ? .disconnected : sender < least ? .denied : .served
                            for isProtobuf in [false, true] {
                                let outcome = try await node.raw(tls) {
                                    try await Self.outcome(of: request, isProtobuf: isProtobuf, on: $0)
                                }
                                #expect(
                                    outcome == expected || outcome == nil && !isProtobuf, "\(request), \(isProtobuf)")
                            }
                        }
                    }
                    if sender < .writer { #expect(try await owner.value("SELECT count(*) FROM t", as: Int.self) == 0) }
                }
            }
        }

        @Test func readerChangesNothing() async throws {
            try await SecureNode.with(permissions: Self.list) { node in
                let (writer, reader) = (try node.authority.issue("writer"), try node.authority.issue("reader"))
                let writes = [
                    "INSERT INTO t VALUES (1)", "WITH c AS (SELECT 1) INSERT INTO t SELECT * FROM c", "DROP TABLE t",
                    "CREATE TABLE u (a)", "PRAGMA user_version = 5", "VACUUM", "ANALYZE", "REINDEX", "BEGIN IMMEDIATE",
                    "PRAGMA query_only = 0; DELETE FROM t", "CREATE TEMP TABLE x (a)", "PRAGMA optimize",
                    "INSERT INTO f (f) VALUES ('optimize')", "PRAGMA incremental_vacuum", "BEGIN; UPDATE t SET a = 2",
                ]
                let before = try await node.connection(writer) { connection in
                    try await connection.execute("CREATE TABLE t (a UNIQUE); CREATE VIRTUAL TABLE f USING fts5(a)")
                    // The reader finds a statement that the writer has compiled.
                    _ = try await connection.query("INSERT INTO t VALUES (1) RETURNING a").collect()
                    return try await connection.dump("shop")
                }
                for sql in writes + ["INSERT INTO t VALUES (1) RETURNING a"] {
                    let error = await #expect(throws: DqliteError.self, "\(sql)") {
                        try await node.connection(reader) { try await $0.execute(DqliteQuery(unsafeSQL: sql)) }
                    }
                    #expect(
                        "\(error as Any)".contains(#"do not let the client "reader" write the database "shop""#),
                        "\(sql)")
                }
                try await node.connection(reader) { connection in
                    try await connection.execute("BEGIN")
                    #expect(try await connection.value("SELECT count(*) FROM t", as: Int.self) == 1)
                    try await connection.execute("COMMIT")
                    #expect(try await connection.dump("shop") == before)
                }
            }
        }

        @Test func clientsSeeOnlyTheirDatabases() async throws {
            try await SecureNode.with(permissions: Self.list) { node in
                for name in ["shop", "other"] {
                    try await node.connection(node.authority.issue("administrator"), database: name) {
                        _ = try await $0.execute("CREATE TABLE t (a)")
                    }
                }
                var configuration = DqliteConnectionConfiguration()
                configuration.tls = try node.authority.issue("reader")
                #expect(try await node.connection(configuration.tls) { try await $0.databaseNames() } == ["shop"])
                let cluster = DqliteCluster(
                    members: [node.running.address], configuration: configuration, logger: SecureNode.quiet)
                #expect(try await cluster.status().databases.map(\.name) == ["shop"])

                // This warning quotes the line, as the reasons for failed backups and for damage name their databases.
                try "writer wirte other".write(toFile: node.folder + "/permissions", atomically: true, encoding: .utf8)
                node.running.node.schedule.failed(because: "cannot save other")
                try await node.log.wait(for: "permissions:1: expected CLIENT")
                let status = "\(try await cluster.status())"
                #expect(!status.contains(" other") && status.contains("only an administrator"), "\(status)")
                configuration.tls = try node.authority.issue("administrator")
                let whole = DqliteCluster(
                    members: [node.running.address], configuration: configuration, logger: SecureNode.quiet)
                #expect("\(try await whole.status())".contains("cannot save other"))
            }
        }

        @Test func changedListAppliesToOpenSessions() async throws {
            try await SecureNode.with(permissions: Self.list) { node in
                func save(_ text: String) throws {
                    try text.write(toFile: node.folder + "/permissions", atomically: false, encoding: .utf8)
                }
                try await node.connection(node.authority.issue("writer")) { connection in
                    try await connection.execute("CREATE TABLE t (a)")
                    try save("writer wirte shop")
                    try await node.log.wait(for: "permissions:1: expected CLIENT")
                    try await connection.execute("BEGIN; INSERT INTO t VALUES (1)")
                    try save("writer read shop")
                    try await node.log.wait(for: "Loaded new permissions")
                    await #expect(throws: DqliteError.self) { try await connection.execute("COMMIT") }
                    try await connection.execute("ROLLBACK")
                    #expect(try await connection.value("SELECT count(*) FROM t", as: Int.self) == 0)
                    try save("")
                    while (try? await connection.value("SELECT count(*) FROM t", as: Int.self)) != nil {
                        try await Task.sleep(for: .milliseconds(10))
                    }
                    try await node.log.wait(for: "Denied a request")
                    try await node.log.wait(for: "The list of permissions is empty")
                }
            }
        }

        @Test func nodeLogsWhatItHasRead() async throws {
            try await SecureNode.with(permissions: Self.list) { node in
                try await node.connection(node.authority.issue("writer")) {
                    _ = try await $0.execute("CREATE TABLE t (a)")
                }
                try "writer write shop, sans secret\nreader read sh* tenant-*"
                    .write(toFile: node.folder + "/permissions", atomically: true, encoding: .utf8)
                try await node.log.wait(for: #""sans", "secret", "tenant-"*"#)
                let logged = node.log.events.withLock { $0.flatMap { $0.metadata.values.map { "\($0)" } } }
                #expect(logged.contains(#"none matches "sans", "secret", "tenant-"*"#))
                #expect(logged.contains(#"write "shop", write "sans", write "secret""#))
            }
        }

        private static func parse(_ text: String) throws -> Permissions {
            try Permissions(lines: text.split(separator: "\n").map { TextFile.Line(text: $0, place: "list") })
        }

        @Test func listGrantsWhatItSays() throws {
            let list = try Self.parse("a READ *\na write tenant-*, 'x y' \"b*\" é # c\n\"Big Co\"\tadmin")
            let expected: [String: Right] = [
                "tenant-": .write, "tenant-1": .write, "Tenant-1": .read, "x y": .write, "b*": .write, "bb": .read,
                "c": .read, "é": .write,
            ]
            for (database, right) in expected { #expect(list.right(of: "a", for: database) == right, "\(database)") }
            #expect(list.right(of: "a", for: "e\u{301}") == .read && list.right(of: "a", for: nil) == .observe)
            #expect(list.right(of: "A", for: "c") == .connect && list.right(of: "Big Co", for: nil) == .administer)
        }

        @Test(arguments: ["; never secret", "; was *", ";secret", "-- never secret", "// not secret", "#secret"])
        func remarkGrantsNothing(remark: String) throws {
            #expect(try Self.parse("\(remark)\na read shop \(remark)") == Self.parse("a read shop"))
        }

        @Test func unusualNamesAreGranted() throws {
            let names = ["a;b", "--a", "!a", "except", "write", "“a”", "(a)"]
            let plain = ["a-b", "a.db", "_a", "t:1", "a@b", "a=b", "todo", "in", "admin", "read"]
            let words = names.map { "'\($0)'" } + plain
            let list = try Self.parse("spiffe://a/b read \(words.joined(separator: " "))")
            for name in names + plain { #expect(list.right(of: "spiffe://a/b", for: name) == .read, "\(name)") }
        }

        @Test(arguments: [
            "a", "a read", "a own b", "a administer b", "* read b", "a read b*c", "a read 'b", "'' read b",
            "a read shop#, secret", "a read shop// not secret", "a read shop; secret", "a read shop-- secret",
            "a read * !secret", "a read * except secret", "a read * secret", "a read tenant- *", "a read t* ohne t1",
            "a read shop (was secret)", "a read shop - secret", "a read shop — secret", "a read shop /* secret */",
            "a read shop not secret", "a write shop read secret", "a read write shop", "a read [shop]", "a read 'a/b'",
            "a: read shop", "CN=a read shop", "/CN=a read shop", "a read “shop”", "“a” read shop", "a read shop'",
            "a read shop instead of secret", "a read shop was secret", "a read shop TODO secret", "a read shop REM x",
        ])
        func invalidLinesAreRejected(line: String) { #expect(throws: DqliteNodeError.self) { try Self.parse(line) } }
    }
#endif
