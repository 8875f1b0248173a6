// Names of earlier releases.

public import DqliteMembership

@available(*, deprecated, renamed: "DqliteAddress")
public typealias NodeAddress = DqliteAddress

extension DqliteNodeConfiguration: _DeprecatedProperties {
    @available(*, deprecated, renamed: "DqliteRole")
    public typealias Role = DqliteRole

    /// Always `true`, because a node accepts every version of SQLite with which its self-test passes.
    @available(*, deprecated, message: "Remove this setting. A node accepts every SQLite that passes its self-test.")
    public var allowsUntestedSQLite: Bool {
        get { true }
        set {}
    }
}

extension _DeprecatedProperties where Self == DqliteNodeConfiguration {
    /// The configured ID, or 1 if there is none.
    @available(*, deprecated, message: "'id' is optional. Unwrap it.")
    @_disfavoredOverload
    public var id: UInt64 {
        get { (self.id as UInt64?) ?? 1 }
        set { self.id = UInt64?.some(newValue) }
    }
}

extension DqliteNodeConfiguration.Limits {
    @available(*, deprecated, renamed: "requestBytes")
    public var partialRequestBytes: Int {
        get { self.requestBytes }
        set { self.requestBytes = newValue }
    }
}

extension DqliteNodeError.Code {
    /// No error has this code, because ``DqliteNode/bootstrap(servers:)`` accepts a directory that has a cluster.
    @available(*, deprecated, message: "No error has this code. Call 'bootstrap(servers:)' before every start.")
    public static let configurationExists = Self(.configurationExists)
}
