import DqliteProtocol
import Synchronization

extension DqliteTransaction {
    /// Runs the closure of a `read`, in which a statement that would write fails with SQLITE_READONLY.
    func withoutWrites<Value>(
        _ file: String, _ line: Int, _ body: (DqliteTransaction) async throws -> Value
    ) async throws -> Value {
        guard self.snapshot == nil, self.state.snapshot == nil else { return try await body(self) }
        if !self.ownsSession, self.state.readOnlyClosures.load(ordering: .relaxed) == 0 {
            let query = DqliteQuery(unsafeSQL: "PRAGMA query_only", isReadOnly: true)
            let isOn: Bool = try await self.value(query, options: .defaults.measured.unlogged, file: file, line: line)
            if isOn { return try await body(self) }
        }
        self.state.readOnlyClosures.add(1, ordering: .relaxed)
        let result: Result<Value, any Error> = await Result.of {
            do throws(DqliteError) { try await self.setQueryOnly(true, file, line) } catch {
                if self.ownsSession { self.state.hasFailedToBegin.store(true, ordering: .relaxed) }
                throw error
            }
            return try await body(self)
        }
        if !self.ownsSession, self.state.readOnlyClosures.subtract(1, ordering: .relaxed).newValue == 0 {
            // The session must not stay in use without the right to write.
            do { try await self.setQueryOnly(false, file, line) } catch { await self.connection.close() }
        }
        return try result.get()
    }

    private func setQueryOnly(_ isOn: Bool, _ file: String, _ line: Int) async throws(DqliteError) {
        let query = DqliteQuery(unsafeSQL: "PRAGMA query_only = \(isOn ? "ON" : "OFF")", isReadOnly: true)
        _ = try await self.connection.run(nil, query, in: self, as: isOn ? [] : .cleanup, .defaults, file, line) {
            requester async throws(DqliteError) in
            try await self.connection.send(
                query, with: isOn ? requester : requester.forSession, ignoringCancellation: !isOn)
        }
    }
}
