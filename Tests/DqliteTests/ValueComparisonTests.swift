import DqliteTesting
import Foundation
import NIOCore
import TestSupport
import TestTraits
import Testing

/// Compares `=`, `<`, and sorting in SQL with those of Swift.
@Suite(.exclusive, .timeLimit(.minutes(3)))
struct ValueComparisonTests {
    /// Each kind of values, with the operations that differ in a column, in an expression, in JSON, and between JSON
    /// and a column. An error counts as a difference.
    ///
    /// If you change a row, update "Differences from Swift" in docs/comparisons.md.
    private static let known: [[String]] = [
        ["`Decimal` in a `TEXT` column", "`<`, sorting", "sorting", "", "`=`, `<`"],
        ["`Decimal` in a `TEXT` column, with more than 15 digits", "`<`, sorting", "`<`, sorting", "all", "`=`, `<`"],
        ["`Decimal` in a `NUMERIC` column", "`<`", "", "", ""],
        ["`Decimal` in a `NUMERIC` column, with more than 15 digits", "all", "all", "all", "`=`, `<`"],
        ["`Cents`", "", "", "all", "`=`, `<`"],
        ["`Date`, and its forms with text", "", "", "", "`=`, `<`"],
        ["Dates that are less than a microsecond apart", "", "", "all", "`=`, `<`"],
        ["`UnixSeconds`, `UnixReal`, `JulianDay`", "", "", "`=`, `<`", "`=`, `<`"],
        ["`UUID`, `UUIDBlob`", "", "", "", "`=`, `<`"],
        ["`Double`, `Float`", "", "", "all", "`=`, `<`"],
        ["`Data`, `[UInt8]`, `ByteBuffer`", "", "", "all", "`=`, `<`"],
        ["`String` that is not in Unicode's form NFC", "all", "all", "all", "`=`, `<`"],
    ]

    @Test(.fullSizeOnly) func onlyKnownDifferencesOccur() async throws {
        let seed = ProcessInfo.processInfo.environment["SEED"].flatMap { UInt64($0) } ?? 1
        try await DqliteTestCluster.with(nodes: 1, migrations: DqliteMigrations([])) { _, database in
            let trial = Trial(database, seed: seed)
            try await trial.numbers()
            try await trial.decimals()
            try await trial.texts()
            try await trial.dates()
            try await trial.uuids()
            let listed = Self.known
            // Whether SQLite parses each number exactly depends on its version.
            let lenient = "`Double`, `Float`"
            for name in Set(trial.differences.keys).union(listed.map { $0[0] }).sorted() {
                let found = (trial.differences[name] ?? [[], [], [], []]).map(Operation.text)
                let row = listed.first { $0[0] == name }.map { Array($0[1...4]) } ?? ["", "", "", ""]
                let agrees = zip(found, row).allSatisfy { $0 == $1 || name == lenient && $1 == "all" }
                #expect(agrees, "| \(name) | \(found.joined(separator: " | ")) | with SEED=\(seed)")
            }
        }
    }
}

private enum Operation: String, CaseIterable {
    case equal = "`=`"
    case less = "`<`"
    case sort = "sorting"

    static func text(_ operations: Set<Operation>) -> String {
        operations.count == 3
            ? "all" : self.allCases.filter(operations.contains).map(\.rawValue).joined(separator: ", ")
    }
}

private final class Trial {
    private let database: DqliteClient
    private var random: SeededRandom
    private var tables = 0
    /// For each kind of values, the operations that differ in a column, in an expression, in JSON, and between JSON and
    /// a column.
    private(set) var differences: [String: [Set<Operation>]] = [:]

    init(_ database: DqliteClient, seed: UInt64) { (self.database, self.random) = (database, SeededRandom(seed: seed)) }

    private func sample<Value>(_ make: (inout SeededRandom) -> Value) -> [Value] {
        (0..<5).map { _ in make(&self.random) }
    }

    // MARK: Values

    func numbers() async throws {
        func check<Value: FixedWidthInteger & DqliteCodable & Codable>(_: Value.Type) async throws {
            let largest = Value(clamping: Int64.max)
            let values = [.min, 0, 9, 10, largest - 1, largest] + self.sample { .random(in: 0...largest, using: &$0) }
            try await self.check("integers", "INTEGER", values)
        }
        try await check(Int.self)
        try await check(Int8.self)
        try await check(Int16.self)
        try await check(Int32.self)
        try await check(Int64.self)
        try await check(UInt.self)
        try await check(UInt8.self)
        try await check(UInt16.self)
        try await check(UInt32.self)
        try await check(UInt64.self)
        try await self.check("`Bool`", "INTEGER", [true, false]) { !$0 && $1 }
        let doubles = [0, -0.0, 0.1, 0.1.nextUp, 9, 10, 1e300] + self.sample { Double.random(in: -9...9, using: &$0) }
        try await self.check("`Double`, `Float`", "REAL", doubles)
        try await self.check("`Double`, `Float`", "REAL", doubles.map { Float($0) }.filter(\.isFinite))
    }

    func decimals() async throws {
        func decimals(_ text: String) -> [Decimal] { text.split(separator: " ").map { Decimal(string: "\($0)")! } }
        let short =
            decimals("0 9 10 -9 -10 19.9 20 0.00001 -0.5 100000000000000000000")
            + self.sample { Decimal($0.below(2_000_000_000) - 1_000_000_000) / pow(10, $0.below(9)) }
        let near = decimals("1 1.000000000000000001 0.999999999999999999 9.999999999999999999 10 0")
        let long = near + near.map { -$0 } + self.sample { Decimal($0.next()) / pow(10, $0.below(19)) }
        try await self.check("`Decimal` in a `TEXT` column", "TEXT", short)
        try await self.check("`Decimal` in a `TEXT` column, with more than 15 digits", "TEXT", long)
        try await self.check("`Decimal` in a `NUMERIC` column", "NUMERIC", short)
        try await self.check("`Decimal` in a `NUMERIC` column, with more than 15 digits", "NUMERIC", long)
        let cents = ([0, 900, 1000, -1, .max, .max - 1, .min] + self.sample { $0.below(100_000) }).map {
            DqliteStored<DqliteForm.Cents>(Decimal($0 as Int) / 100)
        }
        try await self.check("`Cents`", "INTEGER", cents)
        try await self.checkAsColumn("INTEGER", cents)
    }

    func texts() async throws {
        let letters = Array("aAzZ09 '\"\\/%é語😀\u{ffee}")
        let texts = ["", "9", "10"] + self.sample { r in String((0..<3).map { _ in letters[r.below(letters.count)] }) }
        try await self.check("`String`", "TEXT", texts)
        try await self.check("`String` that is not in Unicode's form NFC", "TEXT", ["e\u{301}", "f", "é"])
        let urls = ["https://a.example/b?c=%20", "https://a.example/B", "file:///a%20b", "b"].map { URL(string: $0)! }
        try await self.check("`URL`", "TEXT", urls) { $0.absoluteString < $1.absoluteString }
        let bytes: [[UInt8]] = [[], [0], [0, 0], [255], [1]] + self.sample { [UInt8($0.below(256)), 7] }
        let name = "`Data`, `[UInt8]`, `ByteBuffer`"
        try await self.check(name, "BLOB", bytes) { $0.lexicographicallyPrecedes($1) }
        try await self.check(name, "BLOB", bytes.map { Data($0) }) { $0.lexicographicallyPrecedes($1) }
        try await self.check(name, "BLOB", bytes.map { ByteBuffer(bytes: $0) }) {
            $0.readableBytesView.lexicographicallyPrecedes($1.readableBytesView)
        }
    }

    func dates() async throws {
        /// Returns dates that are multiples of a unit apart, so that a form with this precision does not round them.
        func dates(unit: Double) -> [Date] {
            let steps = self.sample { (Double($0.below(8_000_000_000) - 2_000_000_000) / unit).rounded() }
            return ([0, 1, 2, -1, steps[0] + 1, (1e9 / unit).rounded()] + steps).map {
                Date(timeIntervalSince1970: $0 * unit)
            }
        }
        func check<Form: DqliteStoredForm>(_: Form.Type, _ column: String, unit: Double) async throws
        where Form.Value == Date {
            let name = column == "TEXT" ? "`Date`, and its forms with text" : "`UnixSeconds`, `UnixReal`, `JulianDay`"
            let isJSON = Form.self == DqliteForm.UnixMilliseconds.self
            try await self.check(
                isJSON ? "`UnixMilliseconds`" : name, column, dates(unit: unit).map { DqliteStored<Form>($0) })
        }
        try await self.check("`Date`, and its forms with text", "TEXT", dates(unit: 0.000_123_456_7))
        let close = sequence(first: 816_946_200.0, next: \.nextUp).prefix(8).map(
            Date.init(timeIntervalSinceReferenceDate:))
        try await self.check("Dates that are less than a microsecond apart", "TEXT", close.reversed())
        try await self.check("`DqliteDay`", "TEXT", dates(unit: 86400).map { DqliteDay($0)! })
        try await check(DqliteForm.DateMilliseconds.self, "TEXT", unit: 0.125)
        try await check(DqliteForm.DateOffset.self, "TEXT", unit: 0.125)
        try await check(DqliteForm.DateISO8601.self, "TEXT", unit: 1)
        try await check(DqliteForm.DateISO8601Milliseconds.self, "TEXT", unit: 0.125)
        try await check(DqliteForm.DateDay.self, "TEXT", unit: 86400)
        try await check(DqliteForm.UnixSeconds.self, "INTEGER", unit: 1)
        try await check(DqliteForm.UnixMilliseconds.self, "INTEGER", unit: 0.125)
        try await check(DqliteForm.UnixReal.self, "REAL", unit: 0.125)
        try await check(DqliteForm.JulianDay.self, "REAL", unit: 0.125)
        try await self.checkAsColumn("TEXT", close.reversed() + dates(unit: 0.000_123_456_7))
        try await self.checkAsColumn("INTEGER", dates(unit: 1).map(DqliteStored<DqliteForm.UnixSeconds>.init))
    }

    func uuids() async throws {
        let uuids =
            ["0", "9", "a", "f"].map { UUID(uuidString: $0 + "81d4fae-7dec-11d0-a765-00a0c91e6bf6")! }
            + self.sample { withUnsafeBytes(of: ($0.next(), $0.next())) { UUID(uuid: $0.load(as: uuid_t.self)) } }
        try await self.check("`UUID`, `UUIDBlob`", "TEXT", uuids)
        try await self.check("`UUID`, `UUIDBlob`", "BLOB", uuids.map(DqliteStored<DqliteForm.UUIDBlob>.init))
        try await self.check("`UUIDUppercase`", "TEXT", uuids.map(DqliteStored<DqliteForm.UUIDUppercase>.init))
        try await self.checkAsColumn("TEXT", uuids)
    }

    // MARK: Comparisons

    private func checkAsColumn<Value: DqliteCodable & Codable & Comparable>(
        _ column: String, _ values: [Value]
    ) async throws {
        let wrapped = values.map { DqliteAsColumn(wrappedValue: $0) }
        try await self.check("`DqliteAsColumn`", column, wrapped) { $0.wrappedValue < $1.wrappedValue }
    }

    private func check<Value: DqliteCodable & Codable & Comparable>(
        _ name: String, _ column: String, _ values: [Value]
    ) async throws {
        try await self.check(name, column, values, less: <)
    }

    private func check<Value: DqliteCodable & Codable & Equatable>(
        _ name: String, _ column: String, _ values: [Value], less: (Value, Value) -> Bool
    ) async throws {
        self.tables += 1
        let table: DqliteQuery = "\(identifier: "t\(self.tables)")"
        let rows = values.enumerated().map { ($0, $1, DqliteJSON(["v": $1])) }
        try await self.database.execute(
            "CREATE TABLE \(table) (id, v \(unescaped: column), j TEXT); INSERT INTO \(table) \(rows: rows)")
        var found = self.differences[name] ?? [[], [], [], []]

        /// Returns `true` if each condition is true for the same rows in SQL as in Swift.
        func agree(_ conditions: [(DqliteQuery, (Value) -> Bool)]) async throws -> Bool {
            let query: DqliteQuery = "SELECT \(conditions.map(\.0).joined(separator: ", ")) FROM \(table) ORDER BY id"
            do {
                let results = try await self.database.query(query).collect().map {
                    try $0.map { try $0.decode(Bool.self) }
                }
                return results == values.map { value in conditions.map { $0.1(value) } }
            } catch let error as DqliteError where error.code == .invalidQuery {
                return false
            }
        }
        let pairs = zip(values, values.shuffled(using: &self.random))
        for (place, x) in (["v", "coalesce(v, NULL)", "j ->> 'v'"] as [DqliteQuery]).enumerated() {
            var (equal, ordered): ([(DqliteQuery, (Value) -> Bool)], [(DqliteQuery, (Value) -> Bool)]) = ([], [])
            for (a, b) in pairs {
                equal.append(("\(x) = \(a)", { $0 == a }))
                equal.append(("\(a) IS NOT \(x)", { $0 != a }))
                equal.append(("\(x) IN \(list: [a, b])", { $0 == a || $0 == b }))
                equal.append(("\(x) NOT IN (\(a), \(b))", { $0 != a && $0 != b }))
                let (below, above) = (values.filter { less($0, a) }, values.filter { less(b, $0) })
                ordered.append(("\(x) < \(a)", { below.contains($0) }))
                ordered.append(("\(b) >= \(x)", { !above.contains($0) }))
                ordered.append(("\(x) BETWEEN \(a) AND \(b)", { !below.contains($0) && !above.contains($0) }))
            }
            if try await !agree(equal) { found[place].insert(.equal) }
            if try await !agree(ordered) { found[place].insert(.less) }
            let order = try await self.database.values("SELECT id FROM \(table) ORDER BY \(x), id", as: Int.self)
            if try await order.collect() != values.indices.sorted(by: { less(values[$0], values[$1]) }) {
                found[place].insert(.sort)
            }
        }
        let join: DqliteQuery = """
            SELECT a.id, b.id, a.j ->> 'v' = b.v, a.j ->> 'v' < b.v FROM \(table) AS a, \(table) AS b
            """
        for try await (a, b, isEqual, isLess) in try await self.database.query(join).decode((Int, Int, Bool, Bool).self)
        {
            if isEqual != (values[a] == values[b]) { found[3].insert(.equal) }
            if isLess != less(values[a], values[b]) { found[3].insert(.less) }
        }
        self.differences[name] = found
    }
}
