import DqliteFiles
import Foundation
import TestSupport
import TestTraits
import Testing

@testable import DqliteNode

@Suite(.exclusive) struct BackupFolderTests {
    @discardableResult
    private func add(_ number: Int, time: Int = 0, to folder: BackupFolder) throws -> String {
        try folder.lock()?.unlock()
        try folder.begin()
        try Data("rows".utf8).write(to: URL(filePath: folder.incomplete + "/shop.db"))
        let name = BackupName(number: number, time: time)
        try folder.finish(as: name, databases: ["shop"])
        return "\(folder.path)/\(name)"
    }

    @Test func namesHaveANumberAndTheTimeInUTC() {
        // The time is from `date -u -d @1700000000`.
        #expect(BackupName(number: 42, time: 1_700_000_000).description == "000042-2023-11-14T221320Z")
        #expect(BackupName("1234567-2023-11-14T221320Z") == BackupName(number: 1_234_567, time: 1_700_000_000))
        for other in ["000042-2023-11-14T221320Z.keep", "42-2023-11-14T221320Z", "000042-2023-13-14T221320Z", ""] {
            #expect(BackupName(other) == nil)
        }
    }

    @Test func fileNamesAreSafeAndUnique() {
        let long = String(repeating: "x", count: 246)
        let names = ["notes", "Notes", "caf\u{e9}", "cafe\u{301}", "-rf", ".a", "a\nb", "a_b", long + "1", long + "2"]
        let files = names.map(BackupFolder.fileName)
        #expect(Set(files).count == names.count && files[0] == "notes.db")
        #expect(files.allSatisfy { $0.wholeMatch(of: /[a-z0-9_][a-z0-9_.+-]{0,120}\.db/) != nil })
        // The digest is from `printf Notes | sha256sum`.
        #expect(files[1] == "notes+8a7525b1492fb848.db")
    }

    @Test func pruningDeletesOnlyOldBackupsOfItsCluster() throws {
        try withTemporaryDirectory { path in
            let files = FileManager.default
            let folder = BackupFolder(directory: path, cluster: "a", node: 1)
            let other = try self.add(1, to: BackupFolder(directory: path, cluster: "b", node: 1))
            // The clock goes backward.
            let backups = try (1...7).map { try self.add($0, time: 1000 - $0, to: folder) }
            try Data().write(to: URL(filePath: backups[0] + "/mine.db"))
            try files.moveItem(atPath: backups[1], toPath: backups[1] + ".keep")
            try files.moveItem(atPath: backups[2], toPath: path + "/moved")
            try files.createSymbolicLink(atPath: backups[2], withDestinationPath: path + "/moved")
            // Crashes have interrupted a deletion and a backup.
            try files.moveItem(atPath: backups[3] + "/databases.txt", toPath: backups[3] + "/deleting.txt")
            try BackupFolder(directory: path, cluster: "a", node: 2).begin()
            #expect(try folder.backups().map(\.number) == [1, 5, 6, 7])

            try folder.prune(keeping: 2)
            #expect(try folder.backups().map(\.number) == [6, 7])
            #expect(try files.contentsOfDirectory(atPath: backups[0]) == ["mine.db"])
            let whole = [backups[1] + ".keep", backups[2], backups[5], backups[6]]
            for backup in whole + [other] { #expect(files.contents(atPath: backup + "/shop.db") == Data("rows".utf8)) }
            let remaining = try files.contentsOfDirectory(atPath: folder.path).map { folder.path + "/" + $0 }
            #expect(Set(remaining) == Set(whole + [backups[0], folder.path + "/lock"]))
        }
    }

    @Test func backupHasExactlyItsDatabases() throws {
        try withTemporaryDirectory { path in
            let folder = BackupFolder(directory: path, cluster: "a", node: 1)
            try self.add(1, to: folder)
            try folder.begin()
            #expect(throws: DqliteNodeError.self) {
                try folder.finish(as: BackupName(number: 2, time: 0), databases: ["shop"])
            }
            for stale in ["deleted.db", "shop.db.partial", "databases.txt"] {
                try Data().write(to: URL(filePath: folder.incomplete + "/" + stale))
            }
            #expect(try folder.backups().count == 1)
            let backup = try self.add(2, to: folder)
            #expect(
                try FileManager.default.contentsOfDirectory(atPath: backup).sorted() == ["databases.txt", "shop.db"])
        }
    }

    @Test func onlyOneNodeGetsTheLock() throws {
        try withTemporaryDirectory { path in
            let folder = BackupFolder(directory: path + "/new", cluster: "a", node: 1)
            let lock = try #require(try folder.lock())
            defer { lock.unlock() }
            #expect(try BackupFolder(directory: path + "/new", cluster: "a", node: 2).lock() == nil)
        }
    }
}
