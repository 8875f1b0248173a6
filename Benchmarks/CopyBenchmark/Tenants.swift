import Dqlite

/// A service with a database of 20 tables for each tenant.
///
/// The workloads `create` and `tenants` have a range such as `0-100` in place of a database, and respond with the
/// number of their requests.
struct Tenants: Sendable {
    private static let migrations = DqliteMigrations([
        DqliteMigration(
            "001_tables",
            sql: (0..<20).map { "CREATE TABLE t\($0) (id INTEGER PRIMARY KEY, name TEXT UNIQUE, amount INT);" }.joined()
        )
    ])

    let creates: Bool
    private let numbers: Range<Int>
    private let main: DqliteDatabase

    init?(workload: String, numbers: String, in main: DqliteDatabase) {
        let bounds: [Int] = numbers.split(separator: "-").compactMap { Int($0) }
        guard ["create", "tenants"].contains(workload), bounds.count == 2 else { return nil }
        self.creates = workload == "create"
        self.numbers = bounds[0]..<bounds[1]
        self.main = main
    }

    private func database(_ number: Int) async throws -> DqliteDatabase {
        try await self.main.database(named: "tenant-\(number)", migrations: Self.migrations)
    }

    func create(tasks: Int) async throws -> Int {
        try await withThrowingDiscardingTaskGroup { group in
            for task in 0..<tasks {
                group.addTask {
                    for number in self.numbers where number % tasks == task { _ = try await self.database(number) }
                }
            }
        }
        return self.numbers.count
    }

    @Sendable func writeToAny() async throws {
        try await self.database(.random(in: self.numbers))
            .execute("INSERT INTO t0 (name, amount) VALUES (hex(randomblob(8)), 1)")
    }
}
