/// The schema: the content of the descriptor set, with the project's own options and all types resolved.
///
/// Everything is in source order, and files are in the order of their dependencies, as protoc writes them.
struct Schema {
    var files: [SchemaFile] = []
    /// The values of the enumeration `Form` in options.proto, for the documentation.
    var forms: [EnumerationCase] = []

    var messages: [Message] { self.files.flatMap(\.messages) }
    var enumerations: [Enumeration] { self.files.flatMap(\.enumerations) }

    /// The paths of the files that clients use: that of the envelopes, and those that it imports, directly or not.
    /// Without envelopes, these are all files.
    var clientPaths: Set<String> {
        let envelopes = self.files.filter { $0.messages.contains { $0.name == Envelope.request.name } }
        var paths = Set((envelopes.isEmpty ? self.files : envelopes).map(\.path))
        for file in self.files.reversed() where paths.contains(file.path) { paths.formUnion(file.imports) }
        return paths
    }

    /// Returns the message with this name, without the package.
    func message(_ name: String) -> Message? { self.messages.first { $0.name == name } }
    /// Returns the enumeration with this name, without the package.
    func enumeration(_ name: String) -> Enumeration? { self.enumerations.first { $0.name == name } }
}

/// A file of the schema.
struct SchemaFile {
    /// The path below the root of the schema, such as `dqlite/client.proto`.
    var path = ""
    var package = ""
    /// The comment above `syntax`.
    var comment = ""
    /// Paths of the imported files, without the files that define options.
    var imports: [String] = []
    var messages: [Message] = []
    var enumerations: [Enumeration] = []
    var position = SourcePosition()

    /// The name of the file without its extension, such as `client` for `dqlite/client.proto`.
    var name: String { String(self.path.split(separator: "/").last?.dropLast(".proto".count) ?? "") }
}

struct SourcePosition: Hashable, Comparable, CustomStringConvertible {
    var file = ""
    /// The line number, starting at 1.
    var line = 1
    /// The column number, starting at 1.
    var column = 1

    var description: String { "\(self.file):\(self.line):\(self.column)" }

    static func < (a: Self, b: Self) -> Bool { (a.file, a.line, a.column) < (b.file, b.line, b.column) }
}

/// An error in the schema.
struct SchemaError: Error, Hashable, Comparable, CustomStringConvertible {
    var position: SourcePosition
    var message: String

    var description: String { "\(self.position): error: \(self.message)" }

    static func < (a: Self, b: Self) -> Bool { (a.position, a.message) < (b.position, b.message) }
}

/// All errors in a schema, in source order.
struct SchemaErrors: Error, CustomStringConvertible {
    var errors: [SchemaError]

    var description: String { self.errors.map(\.description).joined(separator: "\n") }
}

extension String {
    /// For the name of a type, such as `Outer.Inner`, its last part.
    var simpleName: String { String(self.split(separator: ".").last ?? "") }
    /// For the name of a type, the name of the message that declares it, or `nil` if it is not nested.
    var outerName: String? { self.lastIndex(of: ".").map { String(self[..<$0]) } }
}

struct Message {
    /// The name without the package. That of a nested message has the form `Outer.Inner`.
    var name = ""
    var comment = ""
    /// The position of the name.
    var position = SourcePosition()
    /// The position of the option `native_message`, or of the name if there is no such option.
    var nativePosition = SourcePosition()
    /// All fields, including those in oneofs, in source order. This is also their order in the dqlite encoding.
    var fields: [Field] = []
    var oneofs: [Oneof] = []
    /// The path of its file.
    var file = ""
    /// The options that must not change after a release, by name.
    var fixedOptions: [String: String] = [:]
    var reservedNumbers: [ClosedRange<Int>] = []
    var reservedNames: [String] = []
    /// The option `native_message`, or `nil` if the message does not set it.
    var nativeOption: NativeMessage?

    /// The numbers of the critical fields of an envelope.
    var criticalFields: ClosedRange<Int>?

    /// How the message is framed in the dqlite encoding, or `nil` if that encoding does not contain it.
    var native: NativeMessage? {
        if let option = self.nativeOption { return option.protobufOnly ? nil : option }
        return self.fields.contains(where: { $0.native != nil }) ? NativeMessage() : nil
    }

    /// Whether the message is declared to exist only in the protobuf encoding.
    var isProtobufOnly: Bool { self.nativeOption?.protobufOnly == true }

    /// The name of the message that responds to this request, or `nil` if there is no response.
    var response: String? { self.nativeOption.flatMap { $0.answers.isEmpty ? nil : $0.answers } }

    /// The fields that the dqlite encoding contains, in their order there.
    var nativeFields: [Field] { self.fields.filter { $0.native != nil } }

    /// Whether the message consists of a single oneof, like `Value`.
    var isChoice: Bool { self.oneofs.count == 1 && self.fields.allSatisfy { $0.oneof == 0 } }
}

struct Oneof {
    var name = ""
    var comment = ""
    var position = SourcePosition()
}

struct Field {
    /// The name in the schema, such as `database_id`.
    var name = ""
    var number = 0
    var comment = ""
    var type = FieldType.scalar(.uint64)
    var isRepeated = false
    /// Whether the field is `optional`, so that its absence differs from its default value.
    var isOptional = false
    /// The index of the oneof that contains the field, or `nil` if the field is not part of a oneof.
    var oneof: Int?
    /// Whether a `bytes` field is a String in Swift.
    var isText = false
    /// Whether a field of a oneof has no value in Swift.
    var isUnit = false
    /// The option `native`, or `nil` if the field exists only in the protobuf encoding.
    var native: NativeField?
    /// The options that must not change after a release, by name.
    var fixedOptions: [String: String] = [:]

    /// The position of the name.
    var position = SourcePosition()
    var numberPosition = SourcePosition()
    var typePosition = SourcePosition()
    /// The position of the option `native`, or of the name if there is no such option.
    var nativePosition = SourcePosition()

    /// The word before the type, with a space, or an empty string.
    var modifier: String { self.isRepeated ? "repeated " : self.isOptional ? "optional " : "" }
}

enum FieldType: Hashable, CustomStringConvertible {
    case scalar(ScalarType)
    /// A message, by its name without the package.
    case message(String)
    /// An enumeration, by its name without the package.
    case enumeration(String)

    /// The type as the schema writes it.
    var description: String {
        switch self {
        case .scalar(let type): type.name
        case .message(let name), .enumeration(let name): name
        }
    }

    /// Whether the type is an integer, an enumeration, or a boolean.
    var isIntegral: Bool {
        switch self {
        case .scalar(let type): ![.double, .float, .string, .bytes].contains(type)
        case .enumeration: true
        case .message: false
        }
    }
}

/// The scalar types that a schema can use. The raw values are the numbers in descriptor.proto.
enum ScalarType: Int {
    case double = 1
    case float = 2
    case int64 = 3
    case uint64 = 4
    case int32 = 5
    case fixed64 = 6
    case fixed32 = 7
    case bool = 8
    case string = 9
    case bytes = 12
    case uint32 = 13
    case sfixed32 = 15
    case sfixed64 = 16
    case sint32 = 17
    case sint64 = 18

    /// Whether the dqlite encoding has a form for the type.
    var hasNativeForm: Bool { ![.float, .fixed32, .sfixed32, .sfixed64, .sint32].contains(self) }

    /// The type as the schema writes it.
    var name: String { "\(self)" }
}

struct Enumeration {
    /// The name without the package. That of a nested enumeration has the form `Outer.Inner`.
    var name = ""
    var comment = ""
    var position = SourcePosition()
    var cases: [EnumerationCase] = []
    /// The path of its file.
    var file = ""
    var reservedNumbers: [ClosedRange<Int>] = []
    var reservedNames: [String] = []
}

struct EnumerationCase {
    /// The name in the schema, such as `SERVER_ROLE_VOTER`.
    var name = ""
    var number = 0
    var comment = ""
    var position = SourcePosition()
}

/// The enumeration `Right` of options.proto, with the same numbers.
enum Right: Int {
    case connect = 1
    case observe
    case read
    case write
    case administer
}

/// The option `native_message`, which says how a message is framed in the dqlite encoding.
struct NativeMessage: Hashable {
    /// The number of the message. At most one of these four properties is set.
    var request: Int?
    var response: Int?
    var raft: Int?
    var command: Int?
    /// The highest revision of the message.
    var revision = 0
    var revisionByRequest = false
    var padded = false
    var slack = 0
    var legacy = false
    /// The name of the message that responds to this request, or an empty string if there is no response.
    var answers = ""
    /// Whether the request or response exists only in the protobuf encoding.
    var protobufOnly = false
    /// Whether the request needs an open database.
    var needsDatabase = false
    /// Whether the request can change the database.
    var writes = false
    /// Whether an InterruptRequest can stop the request.
    var interruptible = false
    /// The name of the field that selects the revision of the response, or an empty string if the response's header
    /// contains the revision.
    var responseRevision = ""
    /// The right that the sender of the request needs.
    var right: Right?
    /// The path of the field that names the database to which the right applies, or an empty string.
    var database = ""

    enum Frame: Hashable {
        case request(Int)
        case response(Int)
        case raft(Int)
        case command(Int)
        /// A plain structure, which has no frame.
        case plain
    }

    var frame: Frame {
        if let number = self.request { return .request(number) }
        if let number = self.response { return .response(number) }
        if let number = self.raft { return .raft(number) }
        if let number = self.command { return .command(number) }
        return .plain
    }
}

/// The option `native`, which says how a field is encoded in the dqlite encoding.
struct NativeField: Hashable {
    var form = Form.word
    /// The first revision that contains the field.
    var since = 0
    var trailing = false
    /// The number of unused bytes after the field.
    var padding = 0
    /// For `ARRAY`, the name of the field that contains the number of elements.
    var count = ""
    var constant: UInt64?
}

/// The forms of options.proto, with the same numbers. A field with the form PROTOBUF_ONLY has no `NativeField`.
enum Form: Int {
    case word = 1
    case half
    case short
    case byte
    case text
    case unpaddedText
    case blob
    case unpaddedBlob
    case tuple
    case counted
    case array
    case rows
    case rowsEnd
    case payloadHalf
    case payloadWord
    case rest
    case inline

    /// The name in the schema.
    var name: String {
        switch self {
        case .word: "WORD"
        case .half: "HALF"
        case .short: "SHORT"
        case .byte: "BYTE"
        case .text: "TEXT"
        case .unpaddedText: "UNPADDED_TEXT"
        case .blob: "BLOB"
        case .unpaddedBlob: "UNPADDED_BLOB"
        case .tuple: "TUPLE"
        case .counted: "COUNTED"
        case .array: "ARRAY"
        case .rows: "ROWS"
        case .rowsEnd: "ROWS_END"
        case .payloadHalf: "PAYLOAD_HALF"
        case .payloadWord: "PAYLOAD_WORD"
        case .rest: "REST"
        case .inline: "INLINE"
        }
    }

    /// The number of bits if the form is for integers, or `nil` otherwise.
    var bits: Int? {
        switch self {
        case .word: 64
        case .half: 32
        case .short: 16
        case .byte: 8
        default: nil
        }
    }

    var isPayload: Bool { self == .payloadHalf || self == .payloadWord }
}
