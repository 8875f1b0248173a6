// Generates the declarations of types.

extension Field {
    var swiftName: String { Naming.property(self.name) }

    /// The Swift type of a single value, even if the field is repeated.
    var swiftElement: String {
        switch self.type {
        case .scalar(let type):
            switch type {
            case .double: "Double"
            case .int64, .sint64: "Int64"
            case .uint64, .fixed64: "UInt64"
            case .int32: "Int32"
            case .uint32: "UInt32"
            case .bool: "Bool"
            case .string: "String"
            case .bytes: self.isText ? "String" : "[UInt8]"
            }
        case .message(let name), .enumeration(let name): name
        }
    }

    var swiftType: String { self.isRepeated ? "[\(self.swiftElement)]" : self.swiftElement }

    /// Whether the Swift type is String.
    var isSwiftText: Bool { self.swiftElement == "String" }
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

extension SwiftGenerator {
    /// Returns the default value of a field.
    func defaultValue(of field: Field) -> String {
        if field.isRepeated { return "[]" }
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
        case .message(let name): return "\(name)()"
        }
    }

    func structure(_ message: Message, _ writer: inout SourceWriter) {
        writer.documentation(message.comment)
        writer.block("public struct \(message.name): Hashable, Sendable") { writer in
            for (index, oneof) in message.oneofs.enumerated() {
                self.bodies(index, oneof, of: message, &writer)
                writer.line()
            }
            var parameters: [String] = []
            var names: [String] = []
            for field in message.storedFields {
                writer.documentation(field.comment)
                let property = "public var \(Naming.declared(field.swiftName)): \(field.swiftType)"
                writer.line(field.isAdded ? "\(property) = \(self.defaultValue(of: field))" : property)
                if field.isAdded { continue }
                let label = Naming.parameter(field.swiftName)
                parameters.append("\(label): \(field.swiftType) = \(self.defaultValue(of: field))")
                names.append(field.swiftName)
            }
            for oneof in message.oneofs {
                let name = Naming.property(oneof.name)
                writer.documentation(oneof.comment)
                writer.line("public var \(name): \(self.typeName(of: oneof))?")
                parameters.append("\(name): \(self.typeName(of: oneof))? = nil")
                names.append(name)
            }
            if !names.isEmpty { writer.line() }
            writer.line("@inlinable")
            if names.isEmpty {
                writer.line("public init() {}")
            } else {
                writer.list("public init", parameters, " {")
                writer.indented { writer in
                    for name in names { writer.line("self.\(name) = \(Naming.declared(name))") }
                }
                writer.line("}")
            }
        }
    }

    func typeName(of oneof: Oneof) -> String {
        oneof.name.prefix(1).uppercased() + Naming.property(oneof.name).dropFirst()
    }

    private func bodies(_ index: Int, _ oneof: Oneof, of message: Message, _ writer: inout SourceWriter) {
        writer.documentation(oneof.comment)
        writer.block("public enum \(self.typeName(of: oneof)): Hashable, Sendable") { writer in
            for field in message.fields where field.oneof == index {
                let type = self.schema.message(field.swiftElement)
                writer.documentation(field.comment.isEmpty ? type?.comment ?? "" : field.comment)
                writer.line("case \(Naming.declared(field.swiftName))(\(field.swiftElement))")
            }
        }
    }

    func enumeration(_ enumeration: Enumeration, _ writer: inout SourceWriter) {
        let cases = enumeration.cases.map { ($0, Naming.enumerationCase($0.name, of: enumeration.name)) }
        writer.documentation(enumeration.comment)
        writer.block("public struct \(enumeration.name): RawRepresentable, Hashable, Sendable") { writer in
            writer.line("public var rawValue: UInt32")
            writer.line()
            writer.line("@inlinable")
            writer.block("public init(rawValue: UInt32)") { $0.line("self.rawValue = rawValue") }
            for (value, name) in cases {
                writer.line()
                writer.documentation(value.comment)
                let name = Naming.declared(name)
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
