package import DqliteMembership
import DqliteProtocol
import Synchronization

/// Runs reads that accept any node on the node in the same process, whether or not it is the leader.
package final class LocalReader: Sendable {
    private let client: DqliteClient
    private let connection = Mutex<DqliteConnection?>(nil)

    package init(client: DqliteClient) { self.client = client }

    /// Runs a read. Returns `nil` if the node cannot run it now, so that the leader has to.
    ///
    /// - Parameter address: The address of the node.
    package func query(
        _ query: DqliteQuery, in database: String, at address: DqliteAddress, options: DqliteCallOptions, file: String,
        line: Int
    ) async throws(DqliteError) -> DqliteRowSequence? {
        guard !database.isEmpty, let connection = await self.open(at: address) else { return nil }
        do throws(DqliteError) {
            return try await connection.shared(with: database)?.query(query, options: options, file: file, line: line)
        } catch {
            guard error.isTemporary || error.isAboutSession else { throw error }
            // Other errors do not concern the connection, which may still return rows to other tasks.
            if error.isAboutSession { await self.close(connection) }
            return nil
        }
    }

    private func open(at address: DqliteAddress) async -> DqliteConnection? {
        if let connection = self.connection.withLock({ $0 }) { return connection }
        guard let opened = try? await self.client.openLocalReader(at: address) else { return nil }
        // Another task may have opened a connection in the meantime.
        let connection = self.connection.withLock { connection in
            connection = connection ?? opened
            return connection
        }
        if connection !== opened { await opened.close() }
        return connection
    }

    private func close(_ connection: DqliteConnection) async {
        self.connection.withLock { if $0 === connection { $0 = nil } }
        await connection.close()
    }

    /// Closes the connection. The next read opens another one.
    package func close() async {
        if let connection = self.connection.withLock({ $0.take() }) { await connection.close() }
    }
}

extension DqliteError {
    /// Whether the session has ended, for example because the node installs a snapshot.
    fileprivate var isAboutSession: Bool {
        self.code == .connectionClosed
            || [FailureCode.abort, FailureCode.cannotOpen].contains(self.server?.extendedResultCode)
    }
}
