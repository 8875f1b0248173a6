import ArgumentParser
import Dqlite
import DqliteClient
import DqliteFiles
import DqliteNode
import Logging

/// `dqlite sql --at`, which runs SQL on a database from a continuous backup.
///
/// No node of the cluster takes part. The command restores the database, and opens it with an engine of its
/// own, which has no port. So the shell, its formats, and the dialect of SQL are the usual ones.
extension SQLCommand {
    /// The name of the copy, and the URI that opens it for reading.
    static let copy: (name: String, uri: String) = ("past", "file:past?mode=ro")

    func runOnPast() async throws {
        let settings = try self.backup.settings(file: self.cluster.settingsFile)
        let folder = try PrivateFolder()
        defer { folder.remove() }
        var configuration = DqliteConfiguration(dataDirectory: folder.path + "/data")
        configuration.node.extensions = try self.backup.extensions.node().extensions
        let logger = Logger(label: "dqlite") { _ in SwiftLogNoOpLogHandler() }
        // With the name of the copy, this object would check the copy's migrations.
        let database = DqliteDatabase("unused", configuration: configuration, logger: logger)
        try await self.restore(from: settings, into: database.node, through: folder.path + "/restored")
        try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask { try await database.run() }
            defer { group.cancelAll() }
            try await database.waitUntilReady()
            var command: SQLCommand = self
            command.cluster.ownClient = database.client
            try await command.runInCluster()
        }
    }

    private func restore(
        from settings: DqliteNodeConfiguration.ContinuousBackup, into node: DqliteNode, through file: String
    ) async throws {
        let line = ProgressLine("Listing the backup")
        defer { line.end() }
        var backup: DqliteBackupReader = try await self.backup.reader(settings, line)
        backup.definitions = try self.backup.extensions.load()
        let (moment, database) = try await backup.restore(self.name, at: self.at, to: file)
        _ = try await node.importDatabases([(Self.copy.name, file)], work: line.work)
        try Files.remove(file)
        line.end()
        StandardStreams.report("This is a read-only copy of \(Terminal.safe(self.name)) as of \(moment).")
        for note in backup.doubts(about: [database], at: moment, for: self.at) { StandardStreams.report(note) }
    }
}
