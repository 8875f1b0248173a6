// Names of earlier releases.

extension DqliteTestCluster {
    @available(*, deprecated, renamed: "disconnect(_:)")
    public func cut(_ id: UInt64) { self.disconnect(id) }

    @available(*, deprecated, renamed: "reconnect(_:)")
    public func heal(_ id: UInt64) { self.reconnect(id) }
}
