import DqliteNode
import Foundation
import TestSupport
import TestTraits
import Testing

/// Restores the continuous backups that the programs of earlier releases have stored. `record.py` describes them.
@Suite(.exclusive, .timeLimit(.minutes(2)))
struct ReleasedBackupTests {
    /// A moment of the backup, with the changes since the previous one.
    private struct Moment: Decodable {
        var time: String
        var deleted: [String]
        /// The statements of each database, which ran after the deletions.
        var statements: [String: String]
    }

    /// The first three releases have no continuous backup.
    private static let releases = Array(RecordedCluster.releases.dropFirst(3))
    private static let query = """
        SELECT sql FROM sqlite_schema ORDER BY name;
        SELECT id || ' ' || name || ' ' || length(picture) || ' ' || (picture = zeroblob(length(picture)))
        FROM items ORDER BY id
        """

    @Test(arguments: Self.releases)
    func everyMomentHasTheRowsOfPlainSQLite(release: String) async throws {
        try await withTemporaryDirectoryAsync { path in
            try RecordedCluster.unpack(release, "continuous-backup", in: path)
            let moments = try JSONDecoder().decode(
                [Moment].self, from: Data(contentsOf: URL(filePath: path + "/moments.json")))
            try #require(moments.count >= 5)
            var settings = DqliteNodeConfiguration.ContinuousBackup()
            settings.location = path + "/backup"
            let (backup, file) = (try await DqliteBackupReader(settings), path + "/restored.db")
            #expect(backup.gaps.isEmpty)
            var scripts: [String: String] = [:]
            for moment in moments {
                for name in moment.deleted { scripts[name] = nil }
                scripts.merge(moment.statements, uniquingKeysWith: +)
                let time = try #require(DqliteBackupTime(moment.time))
                #expect(try await backup.databases(at: time).databases.map(\.name).sorted() == scripts.keys.sorted())
                for (name, script) in scripts {
                    #expect(try await backup.restore(name, at: time, to: file).moment == time)
                    let expected = try PlainSQLite.rows(in: ":memory:", script + Self.query)
                    #expect(try PlainSQLite.rows(in: file, Self.query) == expected, "\(name) at \(time)")
                }
            }
        }
    }
}
