import Foundation
import PackagePlugin

/// Generates typed functions from the SQL files of a target while SwiftPM builds it.
///
/// The target's folder contains the folders `Migrations` and `Queries`, and optionally `queries.conf`.
@main
struct DqliteQueriesPlugin: BuildToolPlugin {
    func createBuildCommands(context: PluginContext, target: any Target) throws -> [Command] {
        guard let target = target as? any SourceModuleTarget else { return [] }
        let folder = target.directoryURL.filePath
        // The generator reports files that it does not read, and a folder without SQL files.
        let listing = try FolderListing(folder.hasSuffix("/") ? String(folder.dropLast()) : folder)
        let output = context.pluginWorkDirectoryURL
        let queries = listing.queries.map {
            FolderListing.qualifiedName(
                URL(filePath: $0.path).deletingPathExtension().lastPathComponent, in: $0.subfolders)
        }
        // If two files have the same name, the generator reports an error. Remove the duplicate name here, because
        // SwiftPM would reject it before the generator runs.
        let names = Set(queries + ["Migrations"]).sorted()
        return [
            .buildCommand(
                displayName: "Generating typed queries for \(target.name)",
                executable: try context.tool(named: "QueryGenerator").url,
                arguments: [folder, output.filePath],
                inputFiles: listing.paths.map { URL(filePath: $0) },
                outputFiles: names.map { output.appending(path: "\($0).sql.swift") })
        ]
    }
}

extension URL {
    /// The path as the file system knows it. By default, a URL encodes spaces and non-ASCII letters.
    fileprivate var filePath: String { self.path(percentEncoded: false) }
}
