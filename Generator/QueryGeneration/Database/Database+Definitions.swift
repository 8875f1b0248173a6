internal import CSQLite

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
            if let problem = self.load(word.text, relativeTo: file.path) {
                diagnostics.error(file, word.offset, problem)
            }
        }
        let loaded = self.functions
        for (function, offset) in settings.functions {
            guard builtIn[function.name] == nil else {
                diagnostics.error(file, offset, "\(function.name) is a function of SQLite; use another name")
                continue
            }
            // A stand-in also puts the number of arguments into the bytecode, if the extension accepts any number.
            guard loaded[function.name]?.contains(function.arguments.count) != true else { continue }
            if !self.addStandIn(for: function) {
                diagnostics.error(file, offset, "the name is too long, or the function has too many arguments")
            }
        }
        for name in settings.collations {
            sqlite3_create_collation(self.connection, name, SQLITE_UTF8, nil) { _, leftCount, left, rightCount, right in
                let count = Int(min(leftCount, rightCount))
                let order = count == 0 ? 0 : memcmp(left!, right!, count)
                return order == 0 ? leftCount - rightCount : order
            }
        }
    }

    /// The numbers of arguments of each function.
    private var functions: [String: [Int]] {
        var functions: [String: [Int]] = [:]
        try? self.rows("PRAGMA function_list") { functions[$0.text(0), default: []].append($0.integer(4)) }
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

    /// Migrations can call the function for their own rows. The stand-in returns values that satisfy most constraints.
    private func addStandIn(for function: DeclaredFunction) -> Bool {
        let types: [(StorageClasses, Int32)] = [
            (.integer, SQLITE_INTEGER), (.real, SQLITE_FLOAT), (.text, SQLITE_TEXT), (.blob, SQLITE_BLOB),
        ]
        let type = types.first { function.result.intersects($0.0) }?.1 ?? SQLITE_NULL
        let (data, count) = (UnsafeMutableRawPointer(bitPattern: Int(type)), Int32(clamping: function.arguments.count))
        guard function.isAggregate else {
            return sqlite3_create_function(
                self.connection, function.name, count, SQLITE_UTF8 | SQLITE_DETERMINISTIC, data,
                { standIn($0, UnsafeBufferPointer(start: $2, count: Int($1))) }, nil, nil) == SQLITE_OK
        }
        return sqlite3_create_function(
            self.connection, function.name, count, SQLITE_UTF8, data, nil, { _, _, _ in },
            { standIn($0, UnsafeBufferPointer(start: nil, count: 0)) }) == SQLITE_OK
    }
}

/// Returns the first argument if it has the type of the result, and otherwise a positive hash of the arguments.
private func standIn(_ context: OpaquePointer?, _ arguments: UnsafeBufferPointer<OpaquePointer?>) {
    let type = Int32(Int(bitPattern: sqlite3_user_data(context)))
    if let first = arguments.first, sqlite3_value_type(first) == type { return sqlite3_result_value(context, first) }
    var hash: Int64 = 1
    for argument in arguments {
        let bytes = sqlite3_value_blob(argument)
        for byte in UnsafeRawBufferPointer(start: bytes, count: bytes == nil ? 0 : Int(sqlite3_value_bytes(argument))) {
            hash = (hash * 257 + Int64(byte)) % (1 << 48) + 1
        }
    }
    // SQLite defines SQLITE_TRANSIENT, which makes it copy the value, as a cast of this number.
    let copies = unsafeBitCast(-1, to: sqlite3_destructor_type.self)
    switch type {
    case SQLITE_INTEGER: sqlite3_result_int64(context, hash)
    case SQLITE_FLOAT: sqlite3_result_double(context, Double(hash))
    case SQLITE_TEXT: sqlite3_result_text(context, "\(hash)", -1, copies)
    default: sqlite3_result_blob(context, &hash, 8, copies)
    }
}
