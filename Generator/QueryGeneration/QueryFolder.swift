#if canImport(FoundationEssentials)
    internal import FoundationEssentials
#else
    internal import Foundation
#endif

#if canImport(Darwin)
    internal import Darwin
#elseif canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#endif

/// A folder with the folders `Migrations` and `Queries`, and optionally `queries.conf`.
package struct QueryFolder: Sendable {
    /// A file operation that failed.
    package struct FileError: Error, CustomStringConvertible {
        package var description: String

        init(_ action: String, _ path: String) {
            self.description = "cannot \(action) \(path): \(String(cString: strerror(errno)))"
        }

        init(_ description: String) { self.description = description }
    }

    let path: String
    /// The folder of which this one is a revision.
    var workingFolder: String?

    package init(_ path: String) { self.path = path.hasSuffix("/") ? String(path.dropLast()) : path }

    /// Generates code from the files.
    ///
    /// - Throws: ``FileError`` if a file cannot be read, or if the folder has no SQL files.
    package func generate() throws(FileError) -> QueryGeneration {
        let listing = try self.listing()
        guard !listing.migrations.isEmpty || !listing.queries.isEmpty else {
            throw FileError(
                "found no SQL files in \(self.path)/Migrations or \(self.path)/Queries"
                    + (listing.unread.first.map { "; \($0.path): \($0.reason)" } ?? ""))
        }
        var configuration: SourceFile? = try listing.configuration.map(Self.read)
        configuration?.workingPath = self.workingFolder.map { $0 + "/queries.conf" }
        return QueryGeneration(
            migrations: try listing.migrations.map(Self.read), journal: try listing.journal.map(Self.read),
            queries: try listing.queries.map(Self.read), configuration: configuration, unread: listing.unread)
    }

    private func listing() throws(FileError) -> FolderListing {
        do { return try FolderListing(self.path) } catch { throw FileError(error.description) }
    }

    /// Writes the generated files that have changed, and removes files whose source no longer exists. An unchanged file
    /// keeps its modification time, so that the build does not compile it again.
    package static func write(_ files: [QueryGeneration.File], to folder: String) throws(FileError) {
        self.createFolder(folder)
        for path in try self.staleFiles(files, in: folder) {
            if let file = files.first(where: { "\(folder)/\($0.name)" == path }) {
                try self.write(file.text, path)
            } else {
                unlink(path)
            }
        }
    }

    /// Returns the paths of the generated files that are missing, have different content, or have no source.
    package static func staleFiles(_ files: [QueryGeneration.File], in folder: String) throws(FileError) -> [String] {
        let names = try self.names(in: folder).filter { $0.hasSuffix(QueryGeneration.outputName("")) }
        var stale = names.filter { name in !files.contains { $0.name == name } }
        for file in files {
            if names.contains(file.name) {
                let known = SourceFile(path: file.name, bytes: try self.bytes("\(folder)/\(file.name)"))
                if known.bytes.elementsEqual(file.text.utf8) { continue }
            }
            stale.append(file.name)
        }
        return stale.sorted().map { "\(folder)/\($0)" }
    }

    /// Creates an empty migration with the next number, in the layout of the last one, and returns its path.
    package func createMigration(_ name: String) throws(FileError) -> String {
        let name = name.hasSuffix(".sql") ? String(name.dropLast(4)) : name
        guard !name.isEmpty else { throw FileError("the name of the migration is empty") }
        guard !name.contains("/") else { throw FileError("the name of a migration cannot contain a slash") }
        let entries = access(self.path, F_OK) == 0 ? try self.listing().migrations : []
        let existing = try Self.names(in: self.path).first { $0.lowercased() == "migrations" }
        let folder = "\(self.path)/\(existing ?? "Migrations")"
        let files = entries.map { MigrationFile(SourceFile($0, bytes: [])) }.filter { !$0.version.isEmpty }
        var path = "\(folder)/0001_\(name).sql"
        if let last = files.max(by: { $0.precedes($1) }) {
            guard let next = last.pathOfNext(named: name) else {
                throw FileError("the number of the last migration in \(folder) is too large")
            }
            path = "\(folder)/\(next)"
        }
        Self.createFolder(String(path[..<(path.lastIndex(of: "/") ?? path.endIndex)]))
        // The mode "x" fails if the file exists.
        try Self.write("", path, mode: "wx")
        return path
    }

    // MARK: Files

    /// Creates a folder and its parents. A failure shows when a file is written.
    private static func createFolder(_ path: String) {
        for index in path.indices where path[index] == "/" { mkdir(String(path[..<index]), 0o777) }
        mkdir(path, 0o777)
    }

    private static func names(in folder: String) throws(FileError) -> [String] {
        if access(folder, F_OK) != 0, errno == ENOENT { return [] }
        do { return try FolderListing.names(in: folder) } catch { throw FileError(error.description) }
    }

    private static func read(_ entry: FolderListing.Entry) throws(FileError) -> SourceFile {
        var encoding = String.Encoding.utf8
        do {
            return SourceFile(entry, bytes: Array(try String(contentsOfFile: entry.path, usedEncoding: &encoding).utf8))
        } catch {
            // Foundation's error has no position. ``SourceFile/checkEncoding(_:advice:)`` reports it from the bytes.
            return SourceFile(
                entry, bytes: Array(try self.bytes(entry.path).trimmingPrefix(TextEncoding.byteOrderMark)))
        }
    }

    private static func bytes(_ path: String) throws(FileError) -> [UInt8] {
        guard let file = fopen(path, "r") else { throw FileError("read", path) }
        defer { fclose(file) }
        var bytes: [UInt8] = []
        var buffer = [UInt8](repeating: 0, count: 65536)
        while true {
            let count = fread(&buffer, 1, buffer.count, file)
            if count == 0 { break }
            bytes += buffer[..<count]
        }
        guard ferror(file) == 0 else { throw FileError("read", path) }
        return bytes
    }

    private static func write(_ text: String, _ path: String, mode: String = "w") throws(FileError) {
        guard let file = fopen(path, mode) else { throw FileError("write", path) }
        let bytes = Array(text.utf8)
        let isComplete = fwrite(bytes, 1, bytes.count, file) == bytes.count
        guard fclose(file) == 0, isComplete else { throw FileError("write", path) }
    }
}

extension SourceFile {
    fileprivate init(_ entry: FolderListing.Entry, bytes: [UInt8]) {
        self.init(path: entry.path, bytes: bytes)
        self.subfolders = entry.subfolders
        self.hasStandardPath = entry.hasStandardPath
    }
}
