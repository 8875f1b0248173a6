// Names of earlier releases.

public import DqliteWire

// MARK: Requests

/// The code of a request in the dqlite encoding.
@available(*, deprecated, message: "Use 'RequestKind', whose 'code' is this number.")
public struct RequestCode: RawRepresentable, Hashable, Sendable, CustomStringConvertible {
    public var rawValue: UInt8

    public init(rawValue: UInt8) { self.rawValue = rawValue }

    public init?(protobufKey: UInt32) {
        guard let code = RequestKind(protobufKey: protobufKey)?.code else { return nil }
        self.rawValue = code
    }

    /// A request that exists only in the protobuf encoding gets a code that no request has.
    fileprivate init(_ kind: RequestKind) { self.rawValue = kind.code ?? .max }

    public static var leader: Self { Self(.leader) }
    public static var client: Self { Self(.client) }
    public static var heartbeat: Self { Self(.heartbeat) }
    public static var open: Self { Self(.open) }
    public static var prepare: Self { Self(.prepare) }
    public static var exec: Self { Self(.exec) }
    public static var query: Self { Self(.query) }
    public static var finalize: Self { Self(.finalize) }
    public static var execSQL: Self { Self(.execSQL) }
    public static var querySQL: Self { Self(.querySQL) }
    public static var interrupt: Self { Self(.interrupt) }
    public static var connect: Self { Self(.connect) }
    public static var add: Self { Self(.add) }
    public static var assign: Self { Self(.assign) }
    public static var remove: Self { Self(.remove) }
    public static var dump: Self { Self(.dump) }
    public static var cluster: Self { Self(.cluster) }
    public static var transfer: Self { Self(.transfer) }
    public static var describe: Self { Self(.describe) }
    public static var weight: Self { Self(.weight) }

    public static let all = RequestKind.allCases.filter { $0.code != nil }.map(RequestDescription.init)

    public var details: RequestDescription? { RequestKind(code: self.rawValue).map(RequestDescription.init) }
    public var protobufKey: UInt32? { RequestKind(code: self.rawValue)?.protobufKey }
    public var description: String { self.details?.name ?? "RequestCode(\(self.rawValue))" }
}

@available(*, deprecated, message: "Use the type that 'RequestKind.message' returns.")
public struct RequestDescription: Hashable, Sendable {
    public var code: RequestCode
    public var name: String
    public var highestRevision: UInt8
    public var answers: [ResponseCode]

    fileprivate init(_ kind: RequestKind) {
        func answers<Message: RequestWithResponse>(_: Message.Type) -> [ResponseCode] { [Message.Response.code] }
        self.code = RequestCode(kind)
        self.name = String(kind.message.messageName.description.dropLast("Request".count))
        self.highestRevision = kind.message.highestRevision
        self.answers = (kind.message as? any RequestWithResponse.Type).map { answers($0) } ?? []
    }
}

extension RequestMessage {
    @available(*, deprecated, message: "Use 'kind'.")
    public static var code: RequestCode { RequestCode(Self.kind) }
}

extension Request {
    @available(*, deprecated, message: "Use 'RequestHeader.unknownCriticalField'.")
    public static var criticalFields: ClosedRange<UInt32> { 15...19 }
}

extension Request.Body {
    @available(*, deprecated, message: "Use 'type(of: body.message).kind'.")
    public var code: RequestCode? { type(of: self.message).kind.code.map(RequestCode.init(rawValue:)) }

    @available(*, deprecated, message: "Use 'RequestKind(code:)?.message.init(dqlite:revision:).body'.")
    public init?(dqlite reader: inout WordReader, code: UInt8, revision: UInt8) throws(WireError) {
        guard let kind = RequestKind(code: code) else { return nil }
        self = try kind.message.init(dqlite: &reader, revision: revision).body
    }
}

// MARK: Responses

/// The code of a response in the dqlite encoding.
@available(*, deprecated, message: "Use 'ResponseKind', whose 'code' is this number.")
public struct ResponseCode: RawRepresentable, Hashable, Sendable, CustomStringConvertible {
    public var rawValue: UInt8

    public init(rawValue: UInt8) { self.rawValue = rawValue }

    public init?(protobufKey: UInt32) {
        guard let code = ResponseKind(protobufKey: protobufKey)?.code else { return nil }
        self.rawValue = code
    }

    /// A response that exists only in the protobuf encoding gets a code that no response has.
    fileprivate init(_ kind: ResponseKind) { self.rawValue = kind.code ?? .max }

    public static var failure: Self { Self(.failure) }
    public static var server: Self { Self(.server) }
    public static var welcome: Self { Self(.welcome) }
    public static var servers: Self { Self(.servers) }
    public static var database: Self { Self(.database) }
    public static var statement: Self { Self(.statement) }
    public static var result: Self { Self(.result) }
    public static var rows: Self { Self(.rows) }
    public static var empty: Self { Self(.empty) }
    public static var files: Self { Self(.files) }
    public static var metadata: Self { Self(.metadata) }

    public static let all = ResponseKind.allCases.filter { $0.code != nil }.map(ResponseDescription.init)

    public var details: ResponseDescription? { ResponseKind(code: self.rawValue).map(ResponseDescription.init) }
    public var protobufKey: UInt32? { ResponseKind(code: self.rawValue)?.protobufKey }
    public var description: String { self.details?.name ?? "ResponseCode(\(self.rawValue))" }
}

@available(*, deprecated, message: "Use the type that 'ResponseKind.message' returns.")
public struct ResponseDescription: Hashable, Sendable {
    public var code: ResponseCode
    public var name: String
    public var highestRevision: UInt8
    public var revisionIsInHeader: Bool

    fileprivate init(_ kind: ResponseKind) {
        self.code = ResponseCode(kind)
        self.name = String(kind.message.messageName.description.dropLast("Response".count))
        self.highestRevision = kind.message.highestRevision
        self.revisionIsInHeader = kind.message.revisionIsInHeader
    }
}

extension ResponseMessage {
    @available(*, deprecated, message: "Use 'kind'.")
    public static var code: ResponseCode { ResponseCode(Self.kind) }
}

extension Response.Body {
    @available(*, deprecated, message: "Use 'type(of: body.message).kind'.")
    public var code: ResponseCode? { type(of: self.message).kind.code.map(ResponseCode.init(rawValue:)) }

    /// Returns `nil` if the code is unknown, or if it is that of ``ServersResponse`` and `askedRevision` is `nil`.
    @available(*, deprecated, message: "Use 'ResponseKind(code:)?.message.init(dqlite:revision:)'.")
    public init?(
        dqlite reader: inout WordReader, code: UInt8, revision: UInt8, askedRevision: UInt8? = nil
    ) throws(WireError) {
        switch ResponseKind(code: code) {
        case .failure: self = .failure(try FailureResponse(dqlite: &reader, revision: revision))
        case .server: self = .server(try ServerResponse(dqlite: &reader, revision: revision))
        case .welcome: self = .welcome(try WelcomeResponse(dqlite: &reader, revision: revision))
        case .servers:
            guard let askedRevision else { return nil }
            self = .servers(try ServersResponse(dqlite: &reader, revision: askedRevision))
        case .database: self = .database(try DatabaseResponse(dqlite: &reader, revision: revision))
        case .statement: self = .statement(try StatementResponse(dqlite: &reader, revision: revision))
        case .result: self = .result(try ResultResponse(dqlite: &reader, revision: revision))
        case .rows: self = .rows(try RowsResponse(dqlite: &reader, revision: revision))
        case .empty: self = .empty(try EmptyResponse(dqlite: &reader, revision: revision))
        case .files: self = .files(try FilesResponse(dqlite: &reader, revision: revision))
        case .metadata: self = .metadata(try MetadataResponse(dqlite: &reader, revision: revision))
        default: return nil
        }
    }
}

// MARK: Initializers that gained parameters

// These serve programs that use an initializer as a function. Calls use the current ones.

extension NodeIdentity {
    @available(*, deprecated, message: "Call the initializer in a closure.")
    @_disfavoredOverload
    public init(checksum: UInt32, nodeID: UInt64, address: String) {
        self.init(checksum: checksum, nodeID: nodeID, directoryID: 0, address: address)
    }
}

extension RoundMark {
    @available(*, deprecated, message: "Call the initializer in a closure.")
    @_disfavoredOverload
    public init(round: UInt64) { self.init(round: round, promise: 0) }
}

// MARK: Messages of the nodes of C dqlite

@available(*, unavailable, message: "Only nodes of C dqlite send this message. Use 'SnapshotBegin'.")
public struct InstallSnapshot {}

@available(*, unavailable, message: "Only nodes of C dqlite send this message. Use 'SnapshotBegin'.")
public struct SnapshotHeader {}

@available(*, unavailable, message: "Only nodes of C dqlite send this message. Use 'SnapshotFile'.")
public struct SnapshotDatabase {}
