// Generates oneofs.

extension Oneof {
    var swiftName: String { Naming.property(self.name) }
    /// The name of the enum.
    var typeName: String { self.swiftName.prefix(1).uppercased() + self.swiftName.dropFirst() }
}

extension Message {
    func members(of oneof: Int) -> [Field] { self.fields.filter { $0.oneof == oneof } }
}

extension SwiftGenerator {
    /// Declares the enum of a oneof.
    func enumeration(for index: Int, of message: Message, _ writer: inout SourceWriter) {
        writer.documentation(message.oneofs[index].comment)
        writer.block("public enum \(message.oneofs[index].typeName): Hashable, Sendable") { writer in
            for field in message.members(of: index) {
                let member: Message? = self.schema.message(field.swiftElement)
                writer.documentation(field.comment.isEmpty ? member?.comment ?? "" : field.comment)
                // An enum is as large as its largest case, so a report would slow down every copy of a statement.
                let isLarge: Bool = field.number >= Envelope.firstProtobufOnlyNumber && member?.fields.isEmpty == false
                writer.line(
                    "\(isLarge ? "indirect " : "")case \(Naming.declared(field.swiftName))(\(field.swiftElement))")
            }
        }
    }

    /// Writes the encoding of a oneof.
    func oneof(_ index: Int, of message: Message, _ writer: inout SourceWriter) {
        let members: [Field] = message.members(of: index)
        writer.block("extension \(message.name).\(message.oneofs[index].typeName)") { writer in
            if let envelope = Envelope(rawValue: message.name) {
                self.facts(of: members, in: envelope, &writer)
                writer.line()
            }
            self.encoding(of: members, in: message, &writer)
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
