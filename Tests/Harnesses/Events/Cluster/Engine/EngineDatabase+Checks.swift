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
        guard self.isOpen, let files = self.cluster.checks.files else { return }
        guard self.applied <= self.cluster.checks.committedIndex else {
            return self.cluster.checks.report(
                "node \(self.number) applied entry \(self.applied), which is not committed")
        }
        for name in DatabaseFiles.databases {
            // Comparing all pages is slow, so skip databases that no entry has changed.
            let expected = files[name].hash(after: self.applied)
            guard self.checkedHashes.updateValue(expected, forKey: name) != expected else { continue }
            if let content = self.content(of: name), CommittedFile.hash(of: content) != expected {
                self.cluster.checks.report("node \(self.number) has wrong pages in \(name) after entry \(self.applied)")
            }
        }
    }

    /// Checks that a checkpoint which reaches the intent leaves exactly the committed pages in the file (rule 22).
    func checkFile(_ name: String, afterCheckpointAt index: LogIndex) {
        guard !self.isClosed, !self.host.isDamaged, index >= self.node.storage.log.checkpoint(of: name).intent,
            let expected = self.cluster.checks.files?[name].hash(after: index),
            let content = try? self.host.files.content(of: name), CommittedFile.hash(of: content) != expected
        else { return }
        self.cluster.checks.report("node \(self.number) has wrong pages in the file \(name) at checkpoint \(index)")
    }

    /// Returns all pages of a database's committed view.
    private func content(of name: String) -> [UInt8]? {
        guard let engine = self.engine else { return nil }
        do {
            return try engine.content(of: DatabaseKey(name))
        } catch {
            if error.code == FailureCode.databaseNotFound { return [] }
            if !self.host.isDamaged || engine.damage.isEmpty {
                self.cluster.checks.report("node \(self.number) cannot read \(name): \(error)")
            }
            return nil
        }
    }

    func difference(at committed: LogIndex) -> String? {
        guard self.isOpen, self.applied == committed else {
            return "node \(self.number) has applied \(self.applied) of \(committed) entries"
        }
        self.checkedHashes = [:]
        self.check()
        return self.cluster.databases.lazy.compactMap { self.difference(inFile: $0) }.first
    }

    private func difference(inFile name: String) -> String? {
        guard let expected = self.cluster.checks.files?[name] else { return nil }
        let isBlank = expected.hash == CommittedFile.blank
        let done = self.node.storage.log.checkpoint(of: name).done
        // The log forgets the checkpoints of a deleted database.
        guard done >= expected.lastCommand || (isBlank && done == .zero) else {
            return "the file \(name) of node \(self.number) has entries up to \(done), not \(expected.lastCommand)"
        }
        let content = (try? self.host.files.content(of: name)) ?? []
        let isRight = isBlank ? CommittedFile.hash(of: content) == CommittedFile.blank : content == expected.bytes
        let isReadable = !self.host.unreadableDatabases.contains(name) && self.engine?.damage.isEmpty != false
        if self.host.isDamaged, !isRight || !isReadable {
            return "the damaged file \(name) of node \(self.number) is not repaired"
        }
        if !isRight { self.cluster.checks.report("node \(self.number) has wrong pages in its file \(name) at the end") }
        return nil
    }

    func checkAtEnd() {
        for name in self.cluster.databases {
            self.check("PRAGMA integrity_check", on: name) { result in
                (try? result.get()) == [[.text("ok")]] ? nil : "fails the integrity check of \(name): \(result)"
            }
        }
        self.check("SELECT id FROM trail", on: DatabaseFiles.database) { result in
            guard case .success(let rows) = result else { return "cannot read the trail: \(result)" }
            let ids = rows.compactMap { if case .integer(let id) = $0[0] { UInt64(id) } else { nil } }
            return self.cluster.checks.trailProblem(Set(ids))
        }
        for tenant in self.cluster.tenants { self.check(Tenant.query, on: tenant.name, tenant.problemAtEnd) }
    }

    /// Runs a query, and reports the problem that `examine` finds in its result.
    private func check(_ sql: String, on name: String, _ examine: (TenantCall.Outcome) -> String?) {
        let problem = self.query(sql, on: name).map(examine) ?? "does not finish \(sql) on \(name)"
        if let problem { self.cluster.checks.report("node \(self.number) \(problem)") }
    }

    /// Runs a query on the committed view.
    ///
    /// - Returns: The result, or `nil` if the query does not finish.
    private func query(_ sql: String, on name: String) -> Result<[[Value]], EngineError>? {
        guard let engine = self.engine else { return nil }
        do throws(EngineError) {
            let session = try engine.openSession(database: name, encoding: .dqlite, isStateless: false)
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
