// Generates the kinds of requests and responses, their properties, and the headers of their envelopes.

/// The envelopes of the protobuf encoding. Each has a oneof with all requests or all responses.
enum Envelope: String, CaseIterable {
    case request = "Request"
    case response = "Response"

    /// The numbers from here on are for the messages that only the protobuf encoding has.
    static let firstProtobufOnlyNumber: Int = 300

    var name: String { self.rawValue }
    var kindName: String { "\(self.name)Kind" }
    var headerName: String { "\(self.name)Header" }
    var description: String { self.name.lowercased() }

    /// Returns the field of the envelope that contains the message, or `nil` if there is none. For a legacy message,
    /// this is the field of the current message with the same number.
    func field(of message: Message, in schema: Schema) -> Field? {
        let fields = schema.message(self.name)?.fields.filter { $0.oneof != nil } ?? []
        if let field = fields.first(where: { $0.type == .message(message.name) }) { return field }
        guard let native = message.native, native.legacy,
            let number = self == .request ? native.request : native.response
        else { return nil }
        return fields.first { $0.number == number + 20 }
    }
}

extension SwiftGenerator {
    /// Writes the enumeration of all requests or all responses.
    func kinds(_ envelope: Envelope, _ message: Message, _ writer: inout SourceWriter) {
        let fields = message.fields.filter { $0.oneof != nil }
        writer.documentation(
            "The kinds of \(envelope.description)s in ``\(envelope.name)/Body-swift.enum``. The raw value is the "
                + "number of the field in ``\(envelope.name)``.")
        writer.block("public enum \(envelope.kindName): UInt32, MessageKind") { writer in
            for field in fields {
                writer.documentation("``\(field.swiftElement)``.")
                writer.line("case \(Naming.declared(field.swiftName)) = \(field.number)")
            }
        }
        writer.line()
        writer.block("extension \(envelope.kindName)") { writer in
            writer.documentation("The type of the message.")
            writer.block("public var message: any \(envelope.name)Message.Type") { writer in
                writer.line("switch self {")
                for field in fields { writer.line("case .\(field.swiftName): \(field.swiftElement).self") }
                writer.line("}")
            }
        }
    }

    /// Writes the properties of the enum with all bodies of an envelope.
    func facts(of members: [Field], in envelope: Envelope, _ writer: inout SourceWriter) {
        writer.documentation("The message.")
        writer.block("public var message: any \(envelope.name)Message") { writer in
            self.cases(of: members, &writer) { _ in "value" }
        }
        guard envelope == .request else { return }
        writer.line()
        writer.documentation("The right that the sender needs, and the database if the request names one.")
        writer.block("package var need: (right: Right, database: String?)") { writer in
            self.cases(of: members, &writer) { field in
                let option = self.schema.message(field.swiftElement)?.nativeOption ?? NativeMessage()
                let path = option.database.split(separator: ".").map { "." + Naming.property(String($0)) }.joined()
                return "(.\(option.right ?? .administer), \(path.isEmpty ? "nil" : "value" + path))"
            }
        }
    }

    /// Writes the structure that contains all fields of an envelope except its body.
    func header(_ envelope: Envelope, _ message: Message, _ writer: inout SourceWriter) {
        let fields = message.fields.filter { $0.oneof == nil }
        writer.documentation("The fields of a ``\(envelope.name)``, whose body is not decoded.")
        writer.block("public struct \(envelope.headerName): Hashable, Sendable") { writer in
            for field in fields {
                writer.documentation(field.comment)
                let name = Naming.declared(field.swiftName)
                writer.line("public var \(name): \(field.swiftType) = \(self.defaultValue(of: field))")
            }
            writer.documentation("The kind of the body, or `nil` if there is no body or if its kind is unknown.")
            writer.line("public var kind: \(envelope.kindName)?")
            writer.documentation("The position of the body in the bytes of the envelope.")
            writer.line("public var body = 0..<0")
            writer.documentation(
                "Whether the field of the body occurs several times in a row. Protobuf merges such fields, but "
                    + "``body`` is only the last of them.")
            writer.line("public var isBodySplit = false")
            if let critical = message.criticalFields {
                writer.documentation(
                    "The number of an unknown field from \(critical.lowerBound) to \(critical.upperBound), or `nil` if "
                        + "there is none. These fields must not be ignored.")
                writer.line("public var unknownCriticalField: UInt32?")
            }
            writer.line()
            writer.documentation(
                "Reads an envelope. As in every protobuf message, the last of several bodies counts, and unknown "
                    + "fields are skipped.")
            writer.line("@inlinable")
            writer.block("public init(protobuf reader: inout ProtobufReader) throws(WireError)") { writer in
                self.decodeHeader(envelope, message, fields, &writer)
            }
            guard envelope == .request else { return }
            writer.line()
            writer.documentation("Copies the fields of an envelope that is not encoded. ``body`` stays empty.")
            writer.line("@inlinable")
            writer.block("public init(_ envelope: Request, kind: \(envelope.kindName))") { writer in
                for field in fields { writer.line("self.\(field.swiftName) = envelope.\(field.swiftName)") }
                writer.line("self.kind = kind")
            }
        }
    }

    private func decodeHeader(
        _ envelope: Envelope, _ message: Message, _ fields: [Field], _ writer: inout SourceWriter
    ) {
        writer.block("while let key = try reader.nextKey()") { writer in
            writer.line("switch key {")
            for field in fields {
                let part = ProtobufField(field: field, message: message, schema: self.schema)
                writer.switchCase(part.qualifiedKeyName, "\(part.name) = \(part.read(from: "reader"))")
            }
            writer.line("default:")
            writer.indented { writer in
                writer.block("if let kind = \(envelope.kindName)(protobufKey: key)") { writer in
                    writer.line("let size = try reader.bytes().count")
                    writer.line("self.isBodySplit = self.kind == kind")
                    writer.line("self.kind = kind")
                    writer.line("self.body = (reader.offset - size)..<reader.offset")
                }
                writer.replaceLastLine(with: "} else {")
                writer.indented { writer in
                    if let critical = message.criticalFields {
                        let range = "\(critical.lowerBound)...\(critical.upperBound)"
                        writer.line("if (\(range)).contains(key >> 3) { self.unknownCriticalField = key >> 3 }")
                    }
                    writer.line("try reader.skip(key)")
                }
                writer.line("}")
            }
            writer.line("}")
        }
    }

    /// Writes the properties that describe a request or response, such as its kind.
    func facts(of message: Message, _ envelope: Envelope, _ field: Field, _ writer: inout SourceWriter) {
        let name = field.swiftName
        writer.line("@inlinable public static var kind: \(envelope.kindName) { .\(name) }")
        guard envelope == .request else {
            let isInHeader = message.native?.revisionByRequest != true
            return writer.line("@inlinable public static var revisionIsInHeader: Bool { \(isInHeader) }")
        }
        writer.line("@inlinable public var body: Request.Body { .\(name)(self) }")
        let option = message.nativeOption ?? NativeMessage()
        writer.line("@inlinable public static var needsDatabase: Bool { \(option.needsDatabase) }")
        writer.line("@inlinable public static var mayWrite: Bool { \(option.writes) }")
        writer.line("@inlinable public static var canBeInterrupted: Bool { \(option.interruptible) }")
        let revision = Naming.property(option.responseRevision)
        let value = revision.isEmpty ? "nil" : "UInt8(clamping: self.\(revision))"
        writer.line("@inlinable public var responseRevision: UInt8? { \(value) }")
        self.lowestRevision(of: message, &writer)
    }

    /// Writes the property that returns the lowest revision of the dqlite encoding that can represent the message.
    private func lowestRevision(of message: Message, _ writer: inout SourceWriter) {
        var conditions: [(revision: Int, text: String)] = []
        for field in message.fields {
            guard let native = field.native else { continue }
            let part = ProtobufField(field: field, message: message, schema: self.schema)
            if native.since > 0 { conditions.append((native.since, part.isSet)) }
            if native.form == .tuple { conditions.append((1, "\(part.name).count > 255")) }
        }
        guard let first = conditions.first else {
            return writer.line("@inlinable public var lowestRevision: UInt8 { 0 }")
        }
        if conditions.count == 1 {
            writer.short("@inlinable public var lowestRevision: UInt8", "\(first.text) ? \(first.revision) : 0")
            return
        }
        writer.line("@inlinable")
        writer.block("public var lowestRevision: UInt8") { writer in
            for condition in conditions.sorted(by: { $0.revision > $1.revision }) {
                writer.line("if \(condition.text) { return \(condition.revision) }")
            }
            writer.line("return 0")
        }
    }
}
