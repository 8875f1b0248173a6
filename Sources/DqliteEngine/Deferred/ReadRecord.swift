/// The statements of a deferred transaction before its first write, with which the node can check its queries, and
/// begin it again on a newer snapshot (rule 97). It has no rows, so a transaction that only reads pays only for a copy
/// of its SQL and its parameters.
final class ReadRecord {
    /// The maximum number of queries and savepoint statements.
    static let maximumCount = 1000
    /// The maximum size of their SQL and parameters, in bytes.
    static let maximumSize = 1 << 20

    /// The statement that has begun the transaction, and each later SAVEPOINT, RELEASE, and ROLLBACK TO.
    private(set) var control: [String] = []
    private(set) var queries: [RecordedQuery] = []
    /// The digests of the first queries on the transaction's snapshot. They are computed only when they are needed.
    private(set) var digests: [[UInt8]] = []
    /// The value of ``Authorizer/querySettingChanges`` when the transaction began.
    let querySettingChanges: UInt64
    /// How long the queries have run for the client, in nanoseconds.
    private var duration: Int64 = 0
    /// How long the queries may run in total, each time, in nanoseconds.
    private let maximumDuration: Int64
    private var size = 0
    private let memory: SessionMemory

    init(querySettingChanges: UInt64, maximumDuration: Duration, memory: SessionMemory) {
        self.querySettingChanges = querySettingChanges
        self.maximumDuration = Int64(maximumDuration / .microseconds(1)) * 1000
        self.memory = memory
    }

    deinit { self.memory.remove(self.size) }

    /// The number of bytes that the next statement may have.
    private var space: Int {
        guard self.control.count + self.queries.count < Self.maximumCount else { return 0 }
        return min(Self.maximumSize - self.size, max(SessionMemory.harmless - self.size, self.memory.available))
    }

    private func grow(by size: Int) {
        self.size += size
        self.memory.add(size)
    }

    /// Returns `false` if the record cannot take the statement.
    func add(control statement: Statement) -> Bool {
        guard let sql = statement.exactSQL(ofAtMost: self.space) else { return false }
        self.control.append(sql)
        self.grow(by: sql.utf8.count)
        return true
    }

    /// Returns `false` if the record cannot take the query.
    ///
    /// - Parameter rowLimit: The number of rows after which it was stopped, or `nil` if it has reached its end.
    func add(query statement: Statement, of script: Script, rowLimit: Int?, nanoseconds: Int64) -> Bool {
        // SQLite cannot be stopped inside of an instruction, such as that of `count(*)`. So a deadline is not enough.
        self.duration += nanoseconds
        guard self.duration <= self.maximumDuration,
            let query = RecordedQuery(statement, of: script, rowLimit: rowLimit, space: self.space)
        else { return false }
        self.queries.append(query)
        self.grow(by: query.size)
        return true
    }

    /// Computes the missing digests on the connection of the transaction. Returns `false` if a query has none.
    func completeDigests(on connection: Connection) -> Bool {
        let deadline = connection.progress.now + self.maximumDuration
        for query in self.queries.dropFirst(self.digests.count) {
            guard let digest = query.digest(on: connection, until: deadline) else { return false }
            self.digests.append(digest)
        }
        return true
    }

    /// Returns `true` if each query has the same result on another connection. Call ``completeDigests(on:)`` first.
    func hasSameResults(on connection: Connection) -> Bool {
        let deadline = connection.progress.now + self.maximumDuration
        return self.queries.indices.allSatisfy { index in
            #if PlantedDefects
                if connection.defects.contains(.skipsRecordedQuery), index == self.queries.count - 1 { return true }
            #endif
            return self.queries[index].digest(on: connection, until: deadline) == self.digests[index]
        }
    }
}
