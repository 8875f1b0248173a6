// Generates oneofs.
//
// A public enum cannot grow, so a oneof `body` is stored in the `package` enum `AnyBody`. Programs reach the members of
// the first releases through the public enum `Body`, and each later member through an optional property.

extension Oneof {
    var swiftName: String { Naming.property(self.name) }
    /// The name of the public enum.
    var typeName: String { self.swiftName.prefix(1).uppercased() + self.swiftName.dropFirst() }
    /// The name of the stored property.
    var anyName: String { "any\(self.typeName)" }
    /// The name of the enum with all members.
    var anyTypeName: String { "Any\(self.typeName)" }
}

extension Message {
    func members(of oneof: Int) -> [Field] { self.fields.filter { $0.oneof == oneof } }
    func hasPublicEnum(for oneof: Int) -> Bool { self.members(of: oneof).contains { !$0.isAdded } }
}

extension SwiftGenerator {
    /// Declares the enums of a oneof.
    func enumerations(for index: Int, of message: Message, _ writer: inout SourceWriter) {
        let (oneof, members) = (message.oneofs[index], message.members(of: index))
        func write(_ head: String, _ fields: [Field], _ writer: inout SourceWriter) {
            writer.block("\(head): Hashable, Sendable") { writer in
                for field in fields {
                    writer.documentation(self.comment(of: field))
                    // A large message would slow down every copy of the frequent ones.
                    let isLarge = field.isAdded && self.schema.message(field.swiftElement)?.fields.isEmpty == false
                    writer.line(
                        "\(isLarge ? "indirect " : "")case \(Naming.declared(field.swiftName))(\(field.swiftElement))")
                }
            }
        }
        if message.hasPublicEnum(for: index) {
            writer.documentation(oneof.comment)
            write("public enum \(oneof.typeName)", members.filter { !$0.isAdded }, &writer)
            writer.line()
        }
        writer.documentation("All members of `\(oneof.name)`.")
        write("\(Self.internalAccess) enum \(oneof.anyTypeName)", members, &writer)
    }

    private func comment(of field: Field) -> String {
        field.comment.isEmpty ? self.schema.message(field.swiftElement)?.comment ?? "" : field.comment
    }

    /// Writes the properties for programs, and the encoding of a oneof.
    func oneof(_ index: Int, of message: Message, _ writer: inout SourceWriter) {
        let (oneof, members) = (message.oneofs[index], message.members(of: index))
        let released = members.filter { !$0.isAdded }
        let envelope = Envelope(rawValue: message.name)
        writer.block("extension \(message.name)") { writer in
            if !released.isEmpty { self.publicProperty(oneof, released, &writer) }
            for (number, field) in members.filter(\.isAdded).enumerated() {
                if number > 0 || !released.isEmpty { writer.line() }
                self.property(for: field, of: oneof, &writer)
            }
        }
        if !released.isEmpty, released.allSatisfy({ self.schema.message($0.swiftElement) != nil }) {
            writer.line()
            writer.block("extension \(message.name).\(oneof.typeName)") { writer in
                writer.documentation("The message.")
                writer.block("public var message: any \(envelope?.name ?? "Protobuf")Message") { writer in
                    self.cases(of: released, &writer) { _ in "value" }
                }
            }
        }
        writer.line()
        writer.block("extension \(message.name).\(oneof.anyTypeName)") { writer in
            if let envelope {
                self.facts(of: members, in: envelope, &writer)
                writer.line()
            }
            self.encoding(of: members, in: message, &writer)
        }
    }

    private func publicProperty(_ oneof: Oneof, _ released: [Field], _ writer: inout SourceWriter) {
        writer.documentation(oneof.comment + "\n\nThis is `nil` for a member that has a property of its own.")
        writer.line("@inlinable")
        writer.block("public var \(Naming.declared(oneof.swiftName)): \(oneof.typeName)?") { writer in
            writer.block("get") { writer in
                writer.line("switch self.\(oneof.anyName) {")
                for name in released.map(\.swiftName) { writer.line("case .\(name)(let value)?: .\(name)(value)") }
                writer.line("default: nil")
                writer.line("}")
            }
            writer.block("set") { writer in
                writer.line("switch newValue {")
                for name in released.map(\.swiftName) {
                    writer.line("case .\(name)(let value)?: self.\(oneof.anyName) = .\(name)(value)")
                }
                writer.line("case nil: self.\(oneof.anyName) = nil")
                writer.line("}")
            }
        }
    }

    private func property(for field: Field, of oneof: Oneof, _ writer: inout SourceWriter) {
        let (name, stored) = (field.swiftName, "self.\(oneof.anyName)")
        writer.documentation(self.comment(of: field) + "\n\nA value replaces any other member of `\(oneof.name)`.")
        writer.line("@inlinable")
        let access = field.isInternal ? "package" : "public"
        writer.block("\(access) var \(Naming.declared(name)): \(field.swiftElement)?") { writer in
            writer.short("get", "if case .\(name)(let value)? = \(stored) { value } else { nil }")
            writer.block("set") { writer in
                writer.block("if let newValue") { $0.line("\(stored) = \(oneof.anyTypeName).\(name)(newValue)") }
                writer.replaceLastLine(with: "} else if case .\(name)? = \(stored) {")
                writer.line("    \(stored) = nil")
                writer.line("}")
            }
        }
    }

    private func encoding(of members: [Field], in message: Message, _ writer: inout SourceWriter) {
        func part(_ field: Field) -> ProtobufField {
            ProtobufField(field: field, message: message, schema: self.schema)
        }
        writer.documentation("The size of the field in bytes, including its key and length.")
        writer.line("@inlinable")
        writer.block("var protobufFieldSize: Int") { writer in
            self.cases(of: members, &writer) { "\(part($0).keySize) &+ \(part($0).size(of: "value"))" }
        }
        writer.line()
        writer.documentation("Writes the field with its key and length.")
        writer.line("@inlinable")
        writer.block("func encodeProtobufField(into writer: inout ProtobufWriter)") { writer in
            self.cases(of: members, &writer) { part($0).write("value", key: part($0).qualifiedKeyName) }
        }
        writer.line()
        writer.documentation(
            "Reads the field with the given key, or returns `nil` if the key is unknown. If `earlier` contains a "
                + "part of the same message, merges both parts.")
        writer.line("@inlinable")
        writer.block(
            "init?(protobuf reader: inout ProtobufReader, key: UInt32, after earlier: Self?) throws(WireError)"
        ) { writer in
            writer.line("switch key {")
            for field in members {
                let (name, key) = (field.swiftName, part(field).qualifiedKeyName)
                guard case .message(let type) = field.type else {
                    writer.switchCase(key, "self = .\(name)(\(part(field).read(from: "reader")))")
                    continue
                }
                writer.line("case \(key):")
                writer.line("    let part: \(type)? = if case .\(name)(let value)? = earlier { value } else { nil }")
                writer.line("    self = .\(name)(try reader.nestedMessage(after: part))")
            }
            writer.line("default: return nil")
            writer.line("}")
        }
    }

    /// Writes a `switch` over some members. The expression can use the `value` of the member.
    func cases(of fields: [Field], _ writer: inout SourceWriter, _ expression: (Field) -> String) {
        writer.line("switch self {")
        for field in fields {
            let text = expression(field)
            writer.switchCase(".\(field.swiftName)\(text.contains("value") ? "(let value)" : "")", text)
        }
        writer.line("}")
    }
}
