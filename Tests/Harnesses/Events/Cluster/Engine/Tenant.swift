import DqliteEngine
import DqliteNode
import DqliteProtocol
import TestSupport

/// The only writer of a database, which it creates, grows, shrinks, vacuums, replaces, and deletes, one change at a
/// time. Meanwhile, slow readers overlap on all nodes. The tenant computes what they may see without SQLite.
final class Tenant {
    /// The names of the databases. The first tenant writes rarely, so its database keeps entries out of its file for a
    /// long time, and snapshots start long before the checkpoints of the others.
    static let names = ["idle", "first", "second"]
    static let query = "SELECT stamp FROM t ORDER BY id"
    /// Each row fills a page, and a transaction may change 64 pages.
    private static let maximumRows = 48

    /// For each row, the number of the change that wrote it. A database without the table has no rows.
    private typealias Rows = [Int]

    private struct Change {
        var name: String
        var kind: TenantCall.Kind
        var effect: (Rows) -> Rows = { $0 }
    }

    let name: String
    private unowned let cluster: Cluster
    /// The contents that the database can have now. There are several if the outcome of a change is unknown.
    private var current: Set<Rows> = [[]]
    /// All contents that the database may have had.
    private var history: Set<Rows> = [[]]
    /// Earlier files of the database, with which the tenant replaces it.
    private var backups: [(rows: Rows, file: [UInt8])] = []
    /// The number of the last change. All numbers take two bytes in a row, so that an update changes only its page.
    private var stamp = 1000
    private(set) var isIdle = true

    init(_ name: String, in cluster: Cluster) {
        self.name = name
        self.cluster = cluster
        self.changeLater()
        self.readLater()
    }

    private var writesRarely: Bool { self.name == Self.names[0] }
    private var followsTides: Bool { self.name == Self.names[2] && !self.cluster.seed.isMultiple(of: 2) }

    // MARK: Changes

    private func changeLater() {
        let plan = self.cluster.plan
        self.isIdle = true
        self.cluster.after(self.writesRarely ? .zero...(plan.checkpointInterval ?? .seconds(1)) * 2 : plan.tenantPause)
        {
            [self] in
            guard self.cluster.areClientsActive, let node = self.cluster.leader?.node, node.driver.isServing,
                let database = node.database as? EngineDatabase, database.isAvailable
            else { return self.changeLater() }
            self.isIdle = false
            self.perform(self.nextChange(), on: database)
        }
    }

    private func nextChange() -> Change {
        self.stamp += 1
        if self.followsTides { return self.nextChangeOfTide() }
        let size = self.current.map(\.count).max() ?? 0
        let count = self.writesRarely ? 1 : 1 + self.cluster.random.below(Self.maximumRows)
        switch size == 0 ? self.cluster.random.pick([0, 0, 0, 11, 12]) : self.cluster.random.below(16) {
        case 0, 1: return self.grow(to: count)
        case 9: return self.shrink(to: self.cluster.random.below(size) / 2)
        case 10 where !self.writesRarely: return Self.vacuum
        case 8, 11: return self.setVersion()
        case 12 where !self.backups.isEmpty, 13 where !self.backups.isEmpty:
            let backup = self.cluster.random.pick(self.backups)
            return Change(name: "replaced", kind: .replace(backup.file)) { _ in backup.rows }
        case 14, 15: return Self.delete
        default:
            let first = self.cluster.random.below(max(1, size))
            return self.update(first..<first + 1 + count / 4)
        }
    }

    /// Keeps the database large for a while, and then small. Random changes rarely let a snapshot begin with a file
    /// that is far too small for a long series of entries.
    private func nextChangeOfTide() -> Change {
        switch self.stamp % 24 {
        case 0: self.grow(to: Self.maximumRows)
        case 9: self.update(Self.maximumRows - 1..<Self.maximumRows)
        case 10: self.setVersion()
        case 11, 12: self.update(0..<12)
        case 13: self.cluster.random.once(in: 2) ? Self.delete : self.shrink(to: 1)
        case 14 where self.current != [[]]: Self.vacuum
        default: Change(name: "left alone", kind: .exec("SELECT 1"))
        }
    }

    private static var vacuum: Change { Change(name: "vacuumed", kind: .exec("VACUUM")) }
    private static var delete: Change { Change(name: "deleted", kind: .delete) { _ in [] } }

    private func grow(to count: Int) -> Change {
        let sql = """
            BEGIN IMMEDIATE; CREATE TABLE IF NOT EXISTS t (id INTEGER PRIMARY KEY, stamp INTEGER, body BLOB);
            WITH RECURSIVE c (id) AS (SELECT 1 UNION ALL SELECT id + 1 FROM c LIMIT \(count))
                INSERT OR IGNORE INTO t SELECT id, \(self.stamp), zeroblob(3000) FROM c;
            COMMIT
            """
        return Change(name: "grown", kind: .exec(sql)) { [stamp = self.stamp] in
            $0 + Rows(repeating: stamp, count: max(0, count - $0.count))
        }
    }

    private func shrink(to count: Int) -> Change {
        Change(name: "shrunk", kind: .exec("DELETE FROM t WHERE id > \(count)")) { Rows($0.prefix(count)) }
    }

    /// The entry has only the first page, which contains the size of the database.
    private func setVersion() -> Change {
        Change(name: "given a version", kind: .exec("PRAGMA user_version = \(self.stamp)"))
    }

    /// The entry lacks the first page.
    private func update(_ rows: Range<Int>) -> Change {
        let sql = "UPDATE t SET stamp = \(self.stamp) WHERE id > \(rows.lowerBound) AND id <= \(rows.upperBound)"
        return Change(name: "updated", kind: .exec(sql)) { [stamp = self.stamp] in
            $0.enumerated().map { rows.contains($0) ? stamp : $1 }
        }
    }

    private func perform(_ change: Change, on database: EngineDatabase) {
        let changed = Set(self.current.map(change.effect))
        self.history.formUnion(changed)
        let call = TenantCall(change.kind) { [self, unowned database] outcome in
            self.cluster.trace(database.number, "has \(change.name) \(self.name): \(outcome.map { "\($0)" } ?? "?")")
            switch outcome {
            case .success:
                self.cluster.checks.count("databases \(change.name)")
                self.current = changed
                if database.isAvailable { return self.readBack(from: database) }
            case .failure(let error):
                self.examine(error, on: database)
                if error.outcome != .notCommitted { self.current.formUnion(changed) }
            case nil: self.current.formUnion(changed)
            }
            self.changeLater()
        }
        database.begin(call, on: self.name)
        database.node.pump()
    }

    /// Reads the rows after an acknowledged change. At this point, no earlier change can still be committed.
    private func readBack(from database: EngineDatabase) {
        let call = TenantCall(.query(Self.query)) { [self, unowned database] outcome in
            defer { self.changeLater() }
            guard let rows = self.rows(in: outcome, on: database) else { return }
            guard self.current.contains(rows) else { return self.reportWrong(outcome, on: database) }
            self.current = [rows]
            if let file = self.cluster.checks.files?[self.name].bytes, !rows.isEmpty, self.cluster.random.once(in: 4) {
                self.backups = self.backups.suffix(3) + [(rows, file)]
            }
        }
        database.begin(call, on: self.name)
    }

    // MARK: Reads

    private func readLater() {
        let pause = self.cluster.plan.tenantPause
        self.cluster.after(self.writesRarely ? .zero...(.seconds(2)) : pause) { [self] in
            self.readLater()
            guard self.cluster.areClientsActive,
                let database = self.cluster.random.pick(self.cluster.hosts).node?.database as? EngineDatabase,
                database.isAvailable
            else { return }
            let call = TenantCall(.localQuery(Self.query, pause: pause.upperBound * 2)) {
                [self, unowned database] outcome in
                guard let rows = self.rows(in: outcome, on: database) else { return }
                self.cluster.checks.count("local reads of tenants")
                if !self.history.contains(rows) { self.reportWrong(outcome, on: database) }
            }
            database.begin(call, on: self.name)
            database.node.pump()
        }
    }

    /// Checks the result of ``query`` on a node that has applied all entries.
    func problemAtEnd(_ outcome: TenantCall.Outcome) -> String? {
        if let rows = Self.rows(in: outcome), self.current.contains(rows) { return nil }
        return "has wrong rows in \(self.name) at the end: \(outcome)"
    }

    private func rows(in outcome: TenantCall.Outcome?, on database: EngineDatabase) -> Rows? {
        if case .failure(let error) = outcome { self.examine(error, on: database) }
        return outcome.flatMap(Self.rows)
    }

    private static func rows(in outcome: TenantCall.Outcome) -> Rows? {
        switch outcome {
        case .success(let rows): rows.map { if case .integer(let stamp) = $0[0] { Int(stamp) } else { 0 } }
        case .failure(let error): error.message.hasPrefix("no such table") ? [] : nil
        }
    }

    /// Checks that intact files never look malformed: SQLITE_CORRUPT, SQLITE_NOTADB, or SQLITE_IOERR_READ.
    private func examine(_ error: EngineError, on database: EngineDatabase) {
        guard !database.host.isDamaged, [11, 26].contains(error.code & 0xff) || error.code == 266 else { return }
        self.cluster.checks.report("node \(database.number) finds \(self.name) malformed: \(error)")
    }

    private func reportWrong(_ outcome: TenantCall.Outcome?, on database: EngineDatabase) {
        let rows = outcome.map { "\($0)" } ?? ""
        self.cluster.checks.report("node \(database.number) returns wrong rows of \(self.name): \(rows)")
    }
}
