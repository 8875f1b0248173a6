/// The reason why TLS cannot be used.
package struct TLSFailure: Error, Hashable, CustomStringConvertible {
    /// The cause in words. It never contains a key or data of a database.
    package let description: String
    /// Whether the connection has only ended, which also happens when the other side stops.
    package var isInconclusive = false

    package init(_ description: String) { self.description = description }

    package static let notBuilt = TLSFailure("this program was built without TLS; enable the package trait \"TLS\"")
    package static let otherIsPlain = TLSFailure("the other side does not use TLS; give it certificates too")
    package static let required = TLSFailure(
        "the node requires TLS; give this side a certificate, its key, and the authority (--tls-certificate, "
            + "--tls-key, --tls-ca)")

    /// The characters "dqliten1". Our clients send them, followed by the names that they expect, before they close a
    /// connection whose certificate has other names.
    package static let wrongNameNotice: UInt64 = 0x316e_6574_696c_7164
}
