internal import CDqliteSQLite
internal import DqliteProtocol

/// The SQLite versions that the engine can use.
package enum SQLiteVersion {
    /// The version of the library that the process has loaded, such as "3.45.3".
    package static var running: String { self.text(sqlite3_libversion_number()) }

    /// A digest of the options with which that library was built. One version computes other results with some of them,
    /// such as ICU.
    static let build: UInt64 = {
        var options: [String] = []
        while let option = sqlite3_compileoption_get(Int32(options.count)) { options.append(String(cString: option)) }
        return SQLiteVersion.digest(ofOptions: options)
    }()

    /// Returns a digest of the rows of `PRAGMA compile_options`. It leaves out those that only describe the platform, a
    /// limit, or a default, so that one package has the same digest on all machines. An unknown option counts.
    static func digest(ofOptions options: [String]) -> UInt64 {
        let harmless = ["ATOMIC_INTRINSICS", "COMPILER", "DEFAULT_", "HAVE_", "MAX_", "MUTEX_", "THREADSAFE"]
        let text = options.filter { option in !harmless.contains { option.hasPrefix($0) } }.joined(separator: " ")
        return text.utf8.reduce(0xcbf2_9ce4_8422_2325) { ($0 ^ UInt64($1)) &* 0x100_0000_01b3 }
    }

    /// The end of a message about a difference between two versions.
    static let advice: String = #"see "Upgrade SQLite" in docs/upgrading.md"#

    /// The oldest version that the project is tested with. The engine accepts all later versions that pass its
    /// ``SelfTest``.
    static let minimum: Int32 = 3_040_000

    /// Whether the JSON functions of that library recurse through a JSONB value without a limit (rule 41).
    package static var overflowsStackWithJSONB: Bool { (3_045_000..<3_053_000).contains(sqlite3_libversion_number()) }

    /// Returns `true` if a usual build of the oldest supported SQLite has this function or collation. Any other name
    /// may be built into one version of SQLite and missing from another.
    static func alwaysHas(_ key: DefinitionKey) -> Bool {
        let names = key.kind == .collation ? "binary nocase rtrim" : self.oldestFunctions
        return names.split(whereSeparator: \.isWhitespace).contains(key.name[...])
    }

    private static let oldestFunctions = """
        -> ->> abs acos acosh asin asinh atan atan2 atanh avg ceil ceiling changes char coalesce cos cosh count
        cume_dist current_date current_time current_timestamp date datetime degrees dense_rank exp first_value floor
        format glob group_concat hex ifnull iif instr json json_array json_array_length json_extract json_group_array
        json_group_object json_insert json_object json_patch json_quote json_remove json_replace json_set json_type
        json_valid julianday lag last_insert_rowid last_value lead length like likelihood likely ln load_extension log
        log10 log2 lower ltrim max min mod nth_value ntile nullif percent_rank pi pow power printf quote radians random
        randomblob rank replace round row_number rtrim sign sin sinh sqlite_compileoption_get sqlite_compileoption_used
        sqlite_log sqlite_source_id sqlite_version sqrt strftime substr substring subtype sum tan tanh time total
        total_changes trim trunc typeof unicode unixepoch unlikely upper zeroblob
        """

    static func check() throws(EngineError) {
        try self.check(running: sqlite3_libversion_number(), isThreadSafe: sqlite3_threadsafe() != 0)
    }

    /// The version of the header does not matter, because the engine calls no function that is newer than ``minimum``.
    static func check(running: Int32, isThreadSafe: Bool) throws(EngineError) {
        if running < self.minimum {
            throw self.rejection("SQLite \(self.text(running)) is too old; use \(self.text(self.minimum)) or newer")
        }
        if !isThreadSafe { throw self.rejection("SQLite \(self.text(running)) was built without thread support") }
    }

    static func text(_ version: Int32) -> String {
        "\(version / 1_000_000).\(version / 1000 % 1000).\(version % 1000)"
    }

    private static func rejection(_ message: String) -> EngineError {
        EngineError(code: FailureCode.misuse, message: message)
    }
}
