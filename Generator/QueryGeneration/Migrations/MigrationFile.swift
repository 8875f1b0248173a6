/// A SQL file in `Migrations`, with what its path says about it.
struct MigrationFile {
    enum Role {
        /// A migration with a version, such as `0001_a.sql`, `1_a.up.sql`, `V1.2__a.sql`, or `20260105_a/up.sql`.
        case versioned
        /// A file that undoes a migration, such as `1_a.down.sql`, `U1__a.sql`, or `20260105_a/down.sql`.
        case down
        /// Flyway's `B5__a.sql`, which replaces the migrations up to its version.
        case baseline
        /// Flyway's `R__a.sql`, which runs again whenever it changes.
        case repeatable
        /// `schema.sql`, which runs first.
        case schema
        /// A file that would be a migration if it had a version.
        case unnumbered
        /// A file that is no migration in any layout, with the reason.
        case other(String)
    }

    /// When `migrate` applies a migration. The cases are named like the values of `DqliteMigration.Schedule`.
    enum Schedule { case inOrder, whenMissing, whenChanged }

    let source: SourceFile
    /// The name that the database records: that of the migration's folder, or that of its file without `.sql`.
    private(set) var name: String
    private(set) var role = Role.unnumbered
    /// The numbers of the version, without leading zeros. This is empty if the name has none.
    private(set) var version: [Substring] = []
    var schedule = Schedule.inOrder
    /// Whether the migration has a folder of its own, as in Diesel and Prisma.
    private(set) var hasFolder = false
    /// Whether the name follows Flyway's rules.
    private(set) var isFlyway = false
    /// The digits at the start of the name or after Flyway's prefix, without the dashes of Diesel's dates.
    private(set) var number = ""

    init(_ source: SourceFile) {
        self.source = source
        self.name = source.name
        let lowercased = source.name.lowercased()
        let prefix = source.name.prefix(1)
        let hasPrefix = ["V", "v", "U", "B"].contains(prefix) && source.name.dropFirst().first?.isASCIIDigit == true
        self.isFlyway =
            source.name.hasPrefix("R__")
            || (hasPrefix && (prefix != "U" && prefix != "B" || source.name.contains("__")))
        if ["up", "down", "migration"].contains(lowercased), source.subfolders.count == 1 {
            self.readFolder(source.subfolders[0], file: lowercased)
        } else if source.name.hasPrefix("R__") {
            self.role = .repeatable
            self.schedule = .whenChanged
        } else if !source.subfolders.isEmpty, !self.isFlyway {
            self.role = .other("a subfolder can contain only up.sql, migration.sql, or files with Flyway's names")
        } else if self.readVersion(source.name.dropFirst(self.isFlyway ? 1 : 0)) {
            self.role = prefix == "U" || lowercased.hasSuffix(".down") ? .down : prefix == "B" ? .baseline : .versioned
        } else if lowercased == "schema" {
            self.role = .schema
        } else if Self.callbacks.contains(where: source.name.hasPrefix) {
            self.role = .other("Flyway's callbacks are not supported")
        }
    }

    private static let callbacks = ["before", "after"].flatMap { time in
        [
            "Migrate", "Each", "Repeatables", "Versioned", "Baseline", "Clean", "Connect", "Info", "Repair", "Undo",
            "Validate",
        ]
        .map { time + $0 }
    }

    private mutating func readFolder(_ folder: String, file: String) {
        self.name = folder
        self.hasFolder = true
        let digits = folder.prefix { $0.isASCIIDigit || $0 == "-" }.filter(\.isASCIIDigit)
        guard !digits.isEmpty else {
            self.role = file == "down" ? .down : .unnumbered
            return
        }
        self.role = file == "down" ? .down : .versioned
        self.number = String(digits.prefix(14))
        // Both tools sort timestamps as text. A date without a time is first on its day in Diesel, and last in Prisma.
        if digits.count >= 8 {
            self.number += String(repeating: file == "migration" ? "9" : "0", count: 14 - self.number.count)
        }
        self.setVersion([self.number[...], digits.dropFirst(14)])
    }

    /// Reads numbers such as `0001`, `1.2`, `1_2`, or `2026-01-05`. Returns `false` if there are none.
    private mutating func readVersion(_ text: Substring) -> Bool {
        var numbers = [text.prefix(while: \.isASCIIDigit)]
        guard !numbers[0].isEmpty else { return false }
        self.number = String(numbers[0])
        numbers += text[numbers[0].endIndex...].dropFirst()
            .split(omittingEmptySubsequences: false) { "._-".contains($0) }
            .prefix { !$0.isEmpty && $0.allSatisfy(\.isASCIIDigit) }
        self.setVersion(numbers)
        return true
    }

    private mutating func setVersion(_ numbers: [Substring]) {
        self.version = numbers.map { $0.drop { $0 == "0" } }
        while self.version.count > 1, self.version.last == "" { self.version.removeLast() }
    }

    /// Compares versions as numbers of any length, and then names.
    func precedes(_ other: MigrationFile) -> Bool {
        guard self.version != other.version else { return self.name < other.name }
        return self.version.lexicographicallyPrecedes(other.version) { ($0.count, $0) < ($1.count, $1) }
    }

    /// Returns the path in `Migrations` for the migration after this one, or `nil` if its number would be too large.
    func pathOfNext(named name: String) -> String? {
        guard let last = Int(self.number), last < .max else { return nil }
        let next = String(repeating: "0", count: max(0, self.number.count - String(last + 1).count)) + String(last + 1)
        if self.hasFolder { return "\(next)_\(name)/\(self.source.name == "migration" ? "migration" : "up").sql" }
        if self.isFlyway { return "V\(next)__\(name).sql" }
        return "\(next)_\(name)\(self.name.hasSuffix(".up") || self.name.hasSuffix(".down") ? ".up" : "").sql"
    }
}

extension Character {
    fileprivate var isASCIIDigit: Bool { self.isASCII && self.isNumber }
}
