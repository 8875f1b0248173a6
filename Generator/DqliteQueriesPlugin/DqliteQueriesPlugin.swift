import Foundation
import PackagePlugin

/// Generates typed functions from the SQL files of a target while SwiftPM builds it.
///
/// The target's folder contains `Migrations/*.sql`, `Queries/*.sql`, and optionally `queries.conf`.
@main
struct DqliteQueriesPlugin: BuildToolPlugin {
    func createBuildCommands(context: PluginContext, target: any Target) throws -> [Command] {
        guard let target = target as? any SourceModuleTarget else { return [] }
        let folder = target.directoryURL
        let migrations = try Self.files(in: folder.appending(path: "Migrations"))
        let queries = try Self.files(in: folder.appending(path: "Queries"))
        guard !migrations.isEmpty || !queries.isEmpty else {
            Diagnostics.error(
                "\(target.name) has no SQL files; add some to \(folder.filePath)Migrations and Queries")
            return []
        }
        let configuration = folder.appending(path: "queries.conf")
        let hasConfiguration = FileManager.default.fileExists(atPath: configuration.filePath)
        let output = context.pluginWorkDirectoryURL
        // If a query file is named Migrations.sql, the generator reports an error. Remove the duplicate name here,
        // because SwiftPM would reject it before the generator runs.
        let names = Set(queries.map { $0.deletingPathExtension().lastPathComponent } + ["Migrations"]).sorted()
        return [
            .buildCommand(
                displayName: "Generating typed queries for \(target.name)",
                executable: try context.tool(named: "QueryGenerator").url,
                arguments: [folder.filePath, output.filePath],
                inputFiles: migrations + queries + (hasConfiguration ? [configuration] : []),
                outputFiles: names.map { output.appending(path: "\($0).sql.swift") })
        ]
    }

    private static func files(in folder: URL) throws -> [URL] {
        guard FileManager.default.fileExists(atPath: folder.filePath) else { return [] }
        return try FileManager.default.contentsOfDirectory(at: folder, includingPropertiesForKeys: nil)
            .filter { $0.pathExtension == "sql" }.sorted { $0.filePath < $1.filePath }
    }
}

extension URL {
    /// The path as the file system knows it. By default, a URL encodes spaces and non-ASCII letters.
    fileprivate var filePath: String { self.path(percentEncoded: false) }
}
