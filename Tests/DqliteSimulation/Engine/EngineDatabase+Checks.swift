import DqliteEngine
import DqliteLog
import DqliteProtocol
import DqliteRaft
import DqliteWire

/// Checks of the engine's databases.
extension EngineDatabase {
    func check() {
        // This check finds damage early, so half of the runs leave that to clients, snapshots, and the scan.
        if self.host.isDamaged, self.cluster.injectsFaults, self.cluster.seed.isMultiple(of: 2) { return }
        guard self.isOpen, let content = self.content else { return }
        guard self.applied <= self.cluster.checks.committedIndex else {
            return self.cluster.checks.report(
                "node \(self.number) applied entry \(self.applied), which is not committed")
        }
        if CommittedFile.hash(of: content) != self.cluster.checks.file?.hash(after: self.applied) {
            self.cluster.checks.report("node \(self.number) has wrong pages after entry \(self.applied)")
        }
    }

    /// All pages of the committed view.
    private var content: [UInt8]? {
        guard let engine = self.engine else { return nil }
        var content: [UInt8]?
        let box = Box()
        engine.dump(database: DatabaseFiles.database) { box.result = $0 }
        while box.result == nil, let job = engine.takeJob(.readers) { job() }
        if box.result == nil { engine.ring() }
        switch box.result {
        case .success(let response): content = response.files[0].content
        case .failure(let error) where error.code == FailureCode.databaseNotFound: content = []
        case .failure where self.host.isDamaged && !engine.damage.isEmpty: break
        case .failure(let error): self.cluster.checks.report("node \(self.number) cannot read its database: \(error)")
        case nil: self.cluster.checks.report("node \(self.number) does not finish reading its database")
        }
        return content
    }

    /// `@unchecked Sendable`: A simulation runs one event at a time.
    private final class Box: @unchecked Sendable {
        var result: Result<FilesResponse, EngineError>?
    }

    func difference(at committed: LogIndex) -> String? {
        guard self.isOpen, self.applied == committed else {
            return "node \(self.number) has applied \(self.applied) of \(committed) entries"
        }
        guard let file = self.cluster.checks.file else { return nil }
        guard self.checkpoint.done >= file.lastCommand else {
            return "the file of node \(self.number) has entries up to \(self.checkpoint.done), not \(file.lastCommand)"
        }
        self.check()
        let isRight = (try? self.host.files.content()) ?? [] == file.bytes
        if self.host.isDamaged, !isRight || self.host.hasUnreadableDatabase || self.engine?.damage.isEmpty == false {
            return "the damaged file of node \(self.number) is not repaired"
        }
        if !isRight {
            self.cluster.checks.report("node \(self.number) has wrong pages in its file at the end")
        }
        return nil
    }

    func checkAtEnd() {
        for (sql, check) in [
            (
                "PRAGMA integrity_check",
                { rows in rows == [[.text("ok")]] ? nil : "fails its integrity check: \(rows)" }
            ),
            (
                "SELECT id FROM trail",
                { rows in
                    let ids = rows.compactMap { if case .integer(let id) = $0[0] { UInt64(id) } else { nil } }
                    return self.cluster.checks.trailProblem(Set(ids))
                }
            ),
        ] as [(String, ([[Value]]) -> String?)] {
            switch self.query(sql) {
            case .success(let rows):
                if let problem = check(rows) { self.cluster.checks.report("node \(self.number) \(problem)") }
            case .failure(let error): self.cluster.checks.report("\(sql) failed on node \(self.number): \(error)")
            case nil: self.cluster.checks.report("\(sql) does not finish on node \(self.number)")
            }
        }
    }

    /// Runs a query on the committed view.
    ///
    /// - Returns: The result, or `nil` if the query does not finish.
    private func query(_ sql: String) -> Result<[[Value]], EngineError>? {
        guard let engine = self.engine else { return nil }
        do throws(EngineError) {
            let session = try engine.openSession(
                database: DatabaseFiles.database, encoding: .dqlite, isStateless: false)
            var result: Result<[[Value]], EngineError>?
            guard let bytes = try? QuerySQLRequest(sql: sql).dqliteBytes(revision: 0) else { return nil }
            session.run(
                .querySQL, revision: 0, request: RequestBody(bytes: bytes), timeout: nil, isCurrent: true,
                sink: ResponseCollector { result = $0 })
            while result == nil, let job = engine.takeJob(.readers) { job() }
            return result
        } catch {
            return .failure(error)
        }
    }
}
