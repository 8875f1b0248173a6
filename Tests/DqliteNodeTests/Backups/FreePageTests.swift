import DqliteClient
import DqliteTesting
import Foundation
import NIOCore
import NodeProcess
import TestTraits
import Testing

@testable import DqliteNode

/// A file that leaves the cluster has only the data that queries return.
@Suite(.exclusive, .timeLimit(.minutes(2))) struct FreePageTests {
    /// The dropped table frees more pages than one page of the list of free pages can name.
    private static let statements = [
        "CREATE TABLE person (id INTEGER PRIMARY KEY, mail UNIQUE); CREATE TABLE old (text)",
        "\(StoppedNode.numbers(2000)) INSERT INTO person SELECT x, x || iif(x > 10, '@deleted', '@kept') FROM n",
        "INSERT INTO old VALUES (replace(hex(zeroblob(550000)), '00', '@deleted'))",
        "DELETE FROM person WHERE id > 10; DROP TABLE old",
    ]

    private func check(_ file: String, sourceLocation: SourceLocation = #_sourceLocation) throws {
        let hasDeletedText = try Data(contentsOf: URL(filePath: file)).has("@deleted")
        #expect(!hasDeletedText, sourceLocation: sourceLocation)
        let sql = """
            PRAGMA integrity_check; SELECT count(*) FROM person WHERE mail = id || '@kept';
            SELECT freelist_count > 1024 FROM pragma_freelist_count
            """
        #expect(try PlainSQLite.rows(in: file, sql) == ["ok", "10", "1"], sourceLocation: sourceLocation)
    }

    @Test func savedDumpedAndRestoredFilesLackDeletedRows() async throws {
        try await BackupSite.with { site in
            try await site.withCluster(nodes: 1) {
                $0.continuousBackup.sizes = .init()
            } _: { cluster, client in
                for sql in Self.statements { try await client.execute(DqliteQuery(unsafeSQL: sql)) }
                try await cluster.node(1)?.backup(database: "ledger", to: site.path + "/saved.db")
                try self.check(site.path + "/saved.db")
                let files = try await client.withConnection { try await $0.dump() }
                try Data(files[0].content.readableBytesView).write(to: URL(filePath: site.path + "/dumped.db"))
                try self.check(site.path + "/dumped.db")
                try await cluster.waitForBackup()
                try self.check(try await site.restore())
            }
        }
    }

    @Test func salvagedFileLacksDeletedRows() async throws {
        try await StoppedNode.with(logged: Self.statements) { node in try self.check(try node.salvage().file) }
    }
}
