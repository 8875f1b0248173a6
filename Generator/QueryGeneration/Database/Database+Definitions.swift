internal import CDqliteSQLite

#if canImport(Darwin)
    internal import Darwin
#elseif canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#endif

/// Gives the generator's database the functions, collations, and extensions of `queries.conf`.
extension Database {
    /// Loads the extensions, and adds stand-ins for the application's code, which is not built yet.
    func define(_ settings: Configuration, _ diagnostics: inout Diagnostics) {
        guard let file = settings.file else { return }
        let builtIn = self.functions
        for word in settings.extensions {
            if let problem = self.load(word.text, relativeTo: file.workingPath ?? file.path) {
                diagnostics.error(file, word.offset, problem)
            }
        }
        let loaded = self.functions.subtracting(builtIn)
        for (function, offset) in settings.functions {
            // A stand-in also puts the number of arguments into the bytecode, if the extension accepts any number.
            guard !loaded.contains([function.name, "\(function.arguments.count)", "0"]) else { continue }
            if !self.addStandIn(for: function) {
                diagnostics.error(file, offset, "the name is too long, or the function has too many arguments")
            }
        }
        let data = Unmanaged.passUnretained(self).toOpaque()
        // After `PRAGMA defer_reindex`, a node has a second name for each one.
        for name in settings.collations.flatMap({ [$0, "new " + $0] }) {
            sqlite3_create_collation(self.connection, name, SQLITE_UTF8, data) {
                data, leftCount, left, rightCount, right in
                let count = Int(min(leftCount, rightCount))
                let order = count == 0 ? 0 : memcmp(left!, right!, count)
                // Equal bytes are equal in every collation.
                if order != 0 || leftCount != rightCount { Database.of(data).standInCalls += 1 }
                return order == 0 ? leftCount - rightCount : order
            }
        }
    }

    /// The name of each function, its number of arguments, and whether it is built in.
    private var functions: Set<[String]> {
        var functions: Set<[String]> = []
        try? self.rows("PRAGMA function_list") { functions.insert([$0.text(0), $0.text(4), $0.text(1)]) }
        return functions
    }

    /// Returns why an extension cannot be loaded, or `nil` if it is loaded.
    ///
    /// - Parameter text: A path, or `$` and the name of a variable that contains one.
    private func load(_ text: String, relativeTo settings: String) -> String? {
        var path = text
        if text.hasPrefix("$") {
            guard let value = getenv(String(text.dropFirst())), value[0] != 0 else {
                return "set the variable \(text.dropFirst()) to the path of the extension"
            }
            path = String(cString: value)
        }
        if !path.hasPrefix("/") { path = (settings.lastIndex(of: "/").map { settings[...$0] } ?? "./") + path }
        var message: UnsafeMutablePointer<CChar>?
        defer { sqlite3_free(message) }
        guard dqlite_sqlite3_load_extension(self.connection, path, &message) != SQLITE_OK else { return nil }
        return "cannot load the extension \(path): " + (message.map { String(cString: $0) } ?? "out of memory")
    }

    /// Adds a function that has no result, and counts its calls.
    @discardableResult
    private func addStandIn(for function: DeclaredFunction, isDeterministic: Bool = true) -> Bool {
        let (data, count) = (Unmanaged.passUnretained(self).toOpaque(), Int32(clamping: function.arguments.count))
        guard function.isAggregate else {
            let flags = SQLITE_UTF8 | (isDeterministic ? SQLITE_DETERMINISTIC : 0)
            return sqlite3_create_function(
                self.connection, function.name, count, flags, data, { context, _, _ in Database.standIn(context) }, nil,
                nil) == SQLITE_OK
        }
        return sqlite3_create_function(
            self.connection, function.name, count, SQLITE_UTF8, data, nil, { _, _, _ in }, { Database.standIn($0) })
            == SQLITE_OK
    }

    /// Ends a statement whose rows would be judged. Other statements get NULL.
    private static func standIn(_ context: OpaquePointer?) {
        let database = Self.of(sqlite3_user_data(context))
        database.standInCalls += 1
        if database.computesRows { sqlite3_result_error(context, "the build cannot run this function", -1) }
    }

    private static func of(_ data: UnsafeMutableRawPointer?) -> Database {
        Unmanaged<Database>.fromOpaque(data!).takeUnretainedValue()
    }

    /// Returns `true` if SQLite rejects the schema unless a function is deterministic. Leaves a stand-in for it.
    func needsDeterministic(_ function: DeclaredFunction) -> Bool {
        guard !function.isAggregate else { return false }
        try? self.run("PRAGMA writable_schema = RESET")
        self.addStandIn(for: function, isDeterministic: false)
        defer { self.addStandIn(for: function) }
        return (try? self.prepare("SELECT 1 FROM sqlite_schema")) == nil
    }
}
