import Logging

/// Reads and updates the client's store.
extension DqliteClient {
    /// Returns the addresses in the store. If it cannot be read, records why for the calls that find no leader.
    func storedAddresses() async -> [DqliteAddress] {
        do {
            let addresses = try await self.store?.servers().map(\.address) ?? []
            if addresses.isEmpty, self.board.addresses(seeds: self.configuration.seeds).isEmpty {
                self.board.note(DqliteError(.invalidConfiguration, reason: "the store and the seeds are both empty"))
            }
            return addresses
        } catch {
            if Task.isCancelled { return [] }
            self.logger.warning("Cannot read the store of servers", metadata: ["error": "\(error)"])
            self.board.note(
                DqliteError(.invalidConfiguration, reason: "cannot read the store", underlyingError: error))
            return []
        }
    }

    /// Writes each list of members to the store, unless it has written the same one before.
    func updateStore(with lists: AsyncStream<[DqliteServer]>) async {
        guard let store = self.store else { return }
        var stored: [DqliteServer]?
        for await servers in lists where servers != stored {
            do {
                try await store.setServers(servers)
                stored = servers
            } catch {
                self.logger.warning("Cannot update the store of servers", metadata: ["error": "\(error)"])
            }
        }
    }
}
