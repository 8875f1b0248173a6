import DqliteClient
import DqliteTesting
import Foundation
import TestSupport
import TestTraits
import Testing

@Suite(.exclusive, .timeLimit(.minutes(2))) struct NodeFileImportTests {
    @Test(arguments: ["lock", "log"]) func importRefusesTheFileOfANode(thatHas part: String) async throws {
        try await withTemporaryDirectoryAsync { path in
            let (files, file): (FileManager, String) = (.default, path + "/node/databases/shop")
            try files.createDirectory(atPath: path + "/node/databases", withIntermediateDirectories: true)
            for name in [part, "identity"] { try Data().write(to: URL(filePath: "\(path)/node/\(name)")) }
            for place in [file, path + "/node/beside.db"] { try PlainSQLite.rows(in: place, "CREATE TABLE t (n)") }
            try files.createSymbolicLink(atPath: path + "/link", withDestinationPath: file)
            try await DqliteTestCluster.with(nodes: 1, migrations: DqliteMigrations([])) { _, client in
                for source in [file, path + "/link"] {
                    let error = await #expect(throws: DqliteError.self) {
                        try await client.importDatabase(named: "copy", from: source)
                    }
                    #expect(error?.message?.contains("dqlite salvage") == true)
                }
                try await client.importDatabase(named: "copy", from: path + "/node/beside.db")
            }
        }
    }
}
