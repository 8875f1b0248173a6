/// Recognizes the files of a node, also for a client.
extension Files {
    /// Returns the data directory that contains a path, or `nil` if none does. The path need not exist.
    package static func dataDirectory(enclosing path: String) -> String? {
        var folder = path.lastIndex(of: "/").map { String(path[...$0]) } ?? "./"
        guard let resolved = try? self.resolved(folder) else {
            return folder == "./" ? nil : self.dataDirectory(enclosing: String(folder.dropLast()))
        }
        folder = resolved
        while let slash = folder.lastIndex(of: "/") {
            func has(_ name: String) -> Bool { self.isReachable("\(folder)/\(name)") }
            // A copy may lack the lock, and a damaged directory its log.
            if has("identity"), has("databases"), has("lock") || has("log") { return folder }
            folder = String(folder[..<slash])
        }
        return nil
    }

    /// Returns why a node's own database file must not be imported, or `nil` for any other file.
    package static func obstacle(toImporting file: String) -> String? {
        guard let resolved = try? self.resolved(file), let directory = self.dataDirectory(enclosing: resolved),
            self.parent(of: resolved) == directory + "/databases/"
        else { return nil }
        return "it belongs to a node, whose log may have later changes; run \"dqlite backup\", or \"dqlite salvage\" "
            + "on \(directory) if the node has stopped, and import the result"
    }
}
