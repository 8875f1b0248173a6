// Generates the declarations of types.

extension Field {
    var swiftName: String { Naming.property(self.name) }

    /// The Swift type of a single value, even if the field is repeated.
    var swiftElement: String {
        switch self.type {
        case .scalar(let type):
            switch type {
            case .double: "Double"
            case .float: "Float"
            case .int64, .sint64, .sfixed64: "Int64"
            case .uint64, .fixed64: "UInt64"
            case .int32, .sint32, .sfixed32: "Int32"
            case .uint32, .fixed32: "UInt32"
            case .bool: "Bool"
            case .string: "String"
            case .bytes: self.isText ? "String" : "[UInt8]"
            }
        case .message(let name), .enumeration(let name): name
        }
    }

    var swiftType: String {
        self.isRepeated ? "[\(self.swiftElement)]" : self.isOptional ? "\(self.swiftElement)?" : self.swiftElement
    }

    var isConstant: Bool { self.native?.constant != nil }

    /// Returns the name of the field for errors, in the form `Message.property`.
    func label(in message: Message) -> String { "\(message.name).\(self.swiftName)" }
}

extension UInt64 {
    /// The number as a Swift literal: decimal up to 65535, and otherwise hexadecimal in groups of four digits.
    var swiftLiteral: String {
        guard self > 0xffff else { return String(self) }
        var digits = String(self, radix: 16)
        digits = String(repeating: "0", count: (4 - digits.count % 4) % 4) + digits
        let groups = stride(from: 0, to: digits.count, by: 4).map { digits.dropFirst($0).prefix(4) }
        return "0x" + groups.joined(separator: "_")
    }
}

extension Message {
    /// The fields that are Swift properties. Constants and the fields of oneofs are not.
    var storedFields: [Field] { self.fields.filter { !$0.isConstant && $0.oneof == nil } }
}

extension Schema {
    /// Returns an expression for the message without any field.
    func emptyValue(of name: String) -> String {
        let unit = self.message(name).flatMap { $0.isValue ? $0.fields.first(where: \.isUnit) : nil }
        return unit.map { "\(name).\($0.swiftName)" } ?? "\(name)()"
    }
}

extension SwiftGenerator {
    /// Declares a type, in an extension if it is nested.
    ///
    /// Only the types that clients use are public, so the formats of Raft and of the disk do not become API.
    ///
    /// - Parameters:
    ///   - file: The path of the schema's file that defines the type.
    ///   - head: The declaration without its modifiers. The members of a `package` type are written as public ones,
    ///     which gives them the access of the type.
    func declare(
        _ name: String, of file: String, comment: String, _ head: String, _ writer: inout SourceWriter,
        _ body: (inout SourceWriter) -> Void
    ) {
        let access: String = self.schema.clientPaths.contains(file) ? "public" : "@usableFromInline package"
        func write(_ writer: inout SourceWriter) {
            writer.documentation(comment)
            writer.block("\(access) \(head)", body)
        }
        guard let outer = name.outerName else { return write(&writer) }
        writer.block("extension \(outer)") { write(&$0) }
    }

    /// Returns the default value of a field.
    func defaultValue(of field: Field) -> String {
        if field.isRepeated { return "[]" }
        if field.isOptional { return "nil" }
        switch field.type {
        case .scalar(let type):
            switch type {
            case .bool: return "false"
            case .string: return "\"\""
            case .bytes: return field.isText ? "\"\"" : "[]"
            default: return "0"
            }
        case .enumeration(let name):
            let enumeration = self.schema.enumeration(name)
            let first = enumeration?.cases.first { $0.number == 0 }?.name ?? ""
            return ".\(Naming.enumerationCase(first, of: name))"
        case .message(let name): return self.schema.emptyValue(of: name)
        }
    }

    func structure(_ message: Message, _ writer: inout SourceWriter) {
        let head = "struct \(message.name.simpleName): Hashable, Sendable"
        self.declare(message.name, of: message.file, comment: message.comment, head, &writer) { writer in
            for index in message.oneofs.indices {
                self.enumeration(for: index, of: message, &writer)
                writer.line()
            }
            var parameters: [String] = []
            var statements: [String] = []
            for field in message.storedFields {
                writer.documentation(field.comment)
                let name = Naming.declared(field.swiftName)
                writer.line("public var \(name): \(field.swiftType)")
                let label = Naming.parameter(field.swiftName)
                parameters.append("\(label): \(field.swiftType) = \(self.defaultValue(of: field))")
                statements.append("self.\(field.swiftName) = \(name)")
            }
            for oneof in message.oneofs {
                writer.documentation(oneof.comment)
                writer.line("public var \(Naming.declared(oneof.swiftName)): \(oneof.typeName)?")
                parameters.append("\(Naming.parameter(oneof.swiftName)): \(oneof.typeName)? = nil")
                statements.append("self.\(oneof.swiftName) = \(Naming.declared(oneof.swiftName))")
            }
            if !message.storedFields.isEmpty || !message.oneofs.isEmpty { writer.line() }
            writer.line("@inlinable")
            if statements.isEmpty {
                writer.line("public init() {}")
            } else {
                writer.list("public init", parameters, " {")
                writer.indented { writer in
                    for statement in statements { writer.line(statement) }
                }
                writer.line("}")
            }
        }
    }

    func enumeration(_ enumeration: Enumeration, _ writer: inout SourceWriter) {
        let cases = enumeration.cases.map { ($0, Naming.enumerationCase($0.name, of: enumeration.name)) }
        let head = "struct \(enumeration.name.simpleName): RawRepresentable, Hashable, Sendable"
        self.declare(enumeration.name, of: enumeration.file, comment: enumeration.comment, head, &writer) { writer in
            writer.line("public var rawValue: UInt32")
            writer.line()
            writer.line("@inlinable")
            writer.block("public init(rawValue: UInt32)") { $0.line("self.rawValue = rawValue") }
            for (value, name) in cases {
                writer.line()
                writer.documentation(value.comment)
                let name: String = Naming.declared(name)
                writer.line("@inlinable public static var \(name): Self { Self(rawValue: \(value.number)) }")
            }
        }
        writer.line()
        writer.block("extension \(enumeration.name): CustomStringConvertible") { writer in
            writer.block("public var description: String") { writer in
                writer.line("switch self.rawValue {")
                for (value, name) in cases {
                    writer.line("case \(value.number): \"\(name)\"")
                }
                writer.line("default: \"\(enumeration.name)(\\(self.rawValue))\"")
                writer.line("}")
            }
        }
    }
}
