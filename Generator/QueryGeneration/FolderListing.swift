#if canImport(Darwin)
    internal import Darwin
#elseif canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#endif

/// The files in a folder that the generator reads, and those that it only names in a message.
///
/// DqliteQueriesPlugin needs the same list, but a plugin cannot import a module. Its folder has a link to this file,
/// which therefore must not use other types of this module.
struct FolderListing {
    struct Entry {
        var path: String
        /// The folders between `Migrations` or `Queries` and the file.
        var subfolders: [String] = []
        /// Whether the path is exactly `Migrations/*.sql` or `Queries/*.sql`.
        var hasStandardPath = false
    }

    /// A file that is not read. It is a migration if it lies in `Migrations`, and has the name of one.
    typealias Unread = (path: String, reason: String, isMigration: Bool)

    struct Failure: Error, CustomStringConvertible { var description: String }

    private(set) var migrations: [Entry] = []
    private(set) var queries: [Entry] = []
    private(set) var configuration: Entry?
    /// Drizzle's list of the migrations.
    private(set) var journal: Entry?
    /// Files and folders that the user may expect the generator to read.
    private(set) var unread: [Unread] = []
    /// The paths of all files that can change the result, and of the other files in `Migrations`.
    private(set) var paths: [String] = []

    /// The limit for nested folders, which ends a cycle of links.
    private static let maximumDepth = 16

    init(_ folder: String) throws(Failure) {
        var loose: [(name: String, path: String)] = []
        for name in try Self.names(in: folder) {
            let (path, lowercased) = ("\(folder)/\(name)", name.lowercased())
            if lowercased == "migrations" || lowercased == "queries" {
                try self.add(path, kind: name, subfolders: [])
            } else if lowercased == "queries.conf", name == lowercased || self.configuration == nil {
                if let other = self.configuration { self.skip(other.path, "\(name) has the settings") }
                self.configuration = Entry(path: path)
                self.paths.append(path)
            } else if ["queries.conf", "queries.conf.txt", "queries.config", "query.conf"].contains(lowercased) {
                self.skip(path, "only queries.conf has settings")
            } else if Self.isFolder(path) {
                guard name != "Resources", !name.hasPrefix("."),
                    let file = try? Self.names(in: path).first(where: Self.isSQL)
                else { continue }
                self.unread.append(
                    (
                        "\(path)/\(file)", "the SQL files in \(name) are not read; move them to Migrations or Queries",
                        false
                    ))
            } else if Self.isSQL(name) {
                loose.append((lowercased, path))
                self.paths.append(path)
            }
        }
        // This is the layout of sqlc. Beside migrations, schema.sql is usually a dump of the schema that they create.
        let (hasMigrations, hasQueries) = (!self.migrations.isEmpty, !self.queries.isEmpty)
        for (name, path) in loose {
            if name == "schema.sql", !hasMigrations {
                self.migrations.append(Entry(path: path))
            } else if name == "query.sql" || name == "queries.sql", !hasQueries {
                self.queries.append(Entry(path: path))
            } else {
                self.skip(path, "it is not in Migrations or Queries")
            }
        }
    }

    private mutating func add(_ folder: String, kind: String, subfolders: [String]) throws(Failure) {
        guard subfolders.count <= Self.maximumDepth else {
            throw Failure(description: "cannot read \(folder): it is inside more than \(Self.maximumDepth) folders")
        }
        guard Self.isFolder(folder) else { return self.skip(folder, "it is not a folder") }
        let isMigration = kind.lowercased() == "migrations"
        let names: [String] = try Self.names(in: folder)
        for name in names {
            let (path, lowercased) = ("\(folder)/\(name)", name.lowercased())
            if Self.isFolder(path) {
                if !name.hasPrefix(".") { try self.add(path, kind: kind, subfolders: subfolders + [name]) }
                continue
            }
            if Self.isSQL(name) {
                let isStandard =
                    subfolders.isEmpty && name.hasSuffix(".sql") && ["Migrations", "Queries"].contains(kind)
                let entry = Entry(path: path, subfolders: subfolders, hasStandardPath: isStandard)
                if isMigration { self.migrations.append(entry) } else { self.queries.append(entry) }
            } else if name.hasPrefix(".") || lowercased.hasSuffix(".swift") {
                continue
            } else if isMigration, subfolders == ["meta"], name == "_journal.json" {
                self.journal = Entry(path: path)
            } else if lowercased.hasSuffix(".sql.txt") || (isMigration && subfolders.isEmpty && Self.hasNumber(name)) {
                // Editors and Git leave copies such as `0002_fill.sql~` beside a migration that does run.
                let isCopy: Bool = names.contains { Self.isSQL($0) && name.hasPrefix($0) }
                self.skip(path, "its name does not end with .sql", isMigration: isMigration && !isCopy)
            } else if !isMigration {
                continue
            }
            self.paths.append(path)
        }
    }

    private mutating func skip(_ path: String, _ reason: String, isMigration: Bool = false) {
        self.unread.append((path, "this file is not read, because \(reason)", isMigration))
    }

    /// Returns `true` for the name of a migration in any language, such as `0002_fill.go` or `V2__Fill.java`.
    private static func hasNumber(_ name: String) -> Bool {
        name.dropFirst(name.hasPrefix("V") ? 1 : 0).first?.isNumber == true
    }

    /// Returns `true` for a SQL file, but not for the companions that macOS and Emacs create for it.
    private static func isSQL(_ name: String) -> Bool {
        name.lowercased().hasSuffix(".sql") && !name.hasPrefix("._") && !name.hasPrefix(".#")
    }

    static func isFolder(_ path: String) -> Bool {
        var status = stat()
        return stat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFDIR
    }

    /// Returns the name of a query file after those of its subfolders. The Swift files of a module need unique names.
    static func qualifiedName(_ name: String, in subfolders: [String]) -> String {
        (subfolders + [name]).joined(separator: "+")
    }

    /// Returns the sorted names of the files and folders in a folder.
    static func names(in folder: String) throws(Failure) -> [String] {
        guard let directory = opendir(folder) else {
            throw Failure(description: "cannot read \(folder): \(String(cString: strerror(errno)))")
        }
        defer { closedir(directory) }
        var names: [String] = []
        while let entry = readdir(directory) {
            names.append(
                withUnsafePointer(to: &entry.pointee.d_name) { pointer in
                    pointer.withMemoryRebound(to: CChar.self, capacity: 1) { String(cString: $0) }
                })
        }
        return names.filter { $0 != "." && $0 != ".." }.sorted()
    }
}
