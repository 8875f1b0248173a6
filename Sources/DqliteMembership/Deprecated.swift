// Names of earlier releases.

/// Gives a type the properties that had another type in an earlier release. Do not use this protocol.
///
/// A type cannot have two properties with the same name, but it can get the second one from a protocol. The compiler
/// chooses such a property only if the current one does not fit, because it is marked as a disfavored overload.
public protocol _DeprecatedProperties {}

extension DqliteAddress: _DeprecatedProperties {
    @available(*, deprecated, message: "Use 'DqliteAddress.hostname(_:port:)'.")
    public init(host: String, port: Int) { self = .hostname(host, port: port) }

    /// Programs had to parse the address of a ``DqliteServer`` while it was a string.
    @available(*, deprecated, message: "The argument is already a 'DqliteAddress'. Use it without a conversion.")
    @_disfavoredOverload
    public init?(_ address: DqliteAddress) { self = address }
}

extension _DeprecatedProperties where Self == DqliteAddress {
    /// The host, or an empty string if this is a Unix domain socket.
    @available(*, deprecated, message: "'host' is optional and read-only. Unwrap it, or use '.hostname(_:port:)'.")
    @_disfavoredOverload
    public var host: String {
        get { self.endpoint.host }
        set { self = .hostname(newValue, port: self.endpoint.port) }
    }

    /// The port, or zero if this is a Unix domain socket.
    @available(*, deprecated, message: "'port' is optional and read-only. Unwrap it, or use '.hostname(_:port:)'.")
    @_disfavoredOverload
    public var port: Int {
        get { self.endpoint.port }
        set { self = .hostname(self.endpoint.host, port: newValue) }
    }

    private var endpoint: (host: String, port: Int) {
        guard case .hostname(let host, let port) = self.base else { return ("", 0) }
        return (host, port)
    }
}

extension DqliteServer: _DeprecatedProperties {
    @available(*, deprecated, renamed: "DqliteRole")
    public typealias Role = DqliteRole
}

extension _DeprecatedProperties where Self == DqliteServer {
    @available(*, deprecated, message: "'address' is a 'DqliteAddress'. For a string, use 'address.description'.")
    @_disfavoredOverload
    public var address: String { (self.address as DqliteAddress).description }

    @available(*, deprecated, message: "'role' is not optional. Use it without unwrapping.")
    @_disfavoredOverload
    public var role: DqliteRole? { .some(self.role as DqliteRole) }
}

extension DqliteRole: _DeprecatedProperties {
    @available(*, deprecated, renamed: "rawValue")
    public var description: String { self.rawValue }
}

extension _DeprecatedProperties where Self == DqliteRole {
    /// The number of the role in the protocol.
    @available(*, deprecated, message: "'rawValue' is the name of the role. Compare roles instead of their numbers.")
    @_disfavoredOverload
    public var rawValue: UInt32 {
        switch self {
        case .voter: 0
        case .standby: 1
        case .spare: 2
        }
    }
}
