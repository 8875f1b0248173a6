public import DqliteWire

// The protocols of Messages.swift name cases of public enums, so no new message can conform to them. All requests and
// responses conform to these protocols, which the node and the client use.

/// Any request. See ``RequestMessage`` for the properties.
@usableFromInline
package protocol AnyRequestMessage: DqliteMessage, ProtobufMessage {
    static var anyKind: AnyRequestKind { get }
    var anyBody: Request.AnyBody { get }
    static var needsDatabase: Bool { get }
    static var mayWrite: Bool { get }
    static var canBeInterrupted: Bool { get }
    var lowestRevision: UInt8 { get }
    var responseRevision: UInt8? { get }
}

/// Any request that has a response.
@usableFromInline
package protocol AnyRequestWithResponse: AnyRequestMessage {
    associatedtype Response: AnyResponseMessage
}

extension AnyRequestWithResponse {
    /// The revision in which the response contains all its fields.
    package var fullRevision: UInt8 {
        max(self.lowestRevision, Response.revisionIsInHeader ? Response.highestRevision : 0)
    }
}

/// Any response. See ``ResponseMessage`` for the properties.
@usableFromInline
package protocol AnyResponseMessage: DqliteMessage, ProtobufMessage {
    static var anyKind: AnyResponseKind { get }
    static var revisionIsInHeader: Bool { get }
}

extension Request {
    package init(requestID: UInt64, sessionID: UInt64 = 0, anyBody: AnyBody) {
        self.init(requestID: requestID, sessionID: sessionID)
        self.anyBody = anyBody
    }
}

extension Response {
    package init(requestID: UInt64, anyBody: AnyBody) {
        self.init(requestID: requestID)
        self.anyBody = anyBody
    }
}
