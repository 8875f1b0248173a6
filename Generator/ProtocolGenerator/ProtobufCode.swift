// Generates the protobuf encoding of structures.

/// A field in the protobuf encoding. Generates the code that measures, writes, and reads it.
struct ProtobufField {
    let field: Field
    let message: Message
    let schema: Schema

    var name: String { "self.\(self.field.swiftName)" }
    var isPacked: Bool { self.field.isRepeated && self.wireType(of: self.field.type) != 2 }

    private func wireType(of type: FieldType) -> UInt32 {
        switch type {
        case .scalar(.double), .scalar(.fixed64), .scalar(.sfixed64): 1
        case .scalar(.float), .scalar(.fixed32), .scalar(.sfixed32): 5
        case .scalar(.string), .scalar(.bytes), .message: 2
        default: 0
        }
    }

    /// The key of the field. Packed numbers are length-delimited.
    var key: UInt32 { UInt32(self.field.number) << 3 | (self.isPacked ? 2 : self.wireType(of: self.field.type)) }
    /// The name of the key in the extension of the message.
    var keyName: String { "ProtobufKey.\(self.field.swiftName)" }
    /// The name of the key in other code.
    var qualifiedKeyName: String { "\(self.message.name).\(self.keyName)" }
    var keySize: Int {
        var (size, rest) = (1, self.key >> 7)
        while rest > 0 { (size, rest) = (size + 1, rest >> 7) }
        return size
    }

    /// An expression that is `true` if the field does not have its default value, and therefore has to be written.
    var isSet: String {
        if self.field.isOptional { return "\(self.name) != nil" }
        if self.field.isRepeated || ["String", "[UInt8]"].contains(self.field.swiftElement) {
            return "!\(self.name).isEmpty"
        }
        switch self.field.type {
        case .scalar(.bool): return self.name
        case .scalar(.double), .scalar(.float): return "\(self.name).bitPattern != 0"
        case .enumeration: return "\(self.name).rawValue != 0"
        case .message(let type): return "\(self.name) != \(self.schema.emptyValue(of: type))"
        default: return "\(self.name) != 0"
        }
    }

    // MARK: One value

    /// Returns the size of a value without its key.
    func size(of value: String) -> String {
        switch self.field.type {
        case .scalar(let type):
            switch type {
            case .double, .fixed64, .sfixed64: "8"
            case .float, .fixed32, .sfixed32: "4"
            case .sint32: "varintSize(zigzagged(Int64(\(value))))"
            case .int64: "varintSize(UInt64(bitPattern: \(value)))"
            case .uint64: "varintSize(\(value))"
            case .int32: "varintSize(UInt64(bitPattern: Int64(\(value))))"
            case .uint32: "varintSize(UInt64(\(value)))"
            case .sint64: "varintSize(zigzagged(\(value)))"
            case .bool: "1"
            case .string: "lengthDelimitedSize(\(value).utf8.count)"
            case .bytes: "lengthDelimitedSize(\(value)\(self.field.isText ? ".utf8" : "").count)"
            }
        case .enumeration: "varintSize(UInt64(\(value).rawValue))"
        case .message: "lengthDelimitedSize(\(value).protobufEncodedSize)"
        }
    }

    /// Returns the name of the `ProtobufWriter` method that writes a value of this type, and the argument to pass.
    private func argument(_ value: String) -> (method: String, value: String) {
        switch self.field.type {
        case .scalar(let type):
            switch type {
            case .double: ("fixed64", "\(value).bitPattern")
            case .fixed64: ("fixed64", value)
            case .sfixed64: ("fixed64", "UInt64(bitPattern: \(value))")
            case .float: ("fixed32", "\(value).bitPattern")
            case .fixed32: ("fixed32", value)
            case .sfixed32: ("fixed32", "UInt32(bitPattern: \(value))")
            case .sint32: ("zigzag", "Int64(\(value))")
            case .int64: ("varint", "UInt64(bitPattern: \(value))")
            case .uint64: ("varint", value)
            case .int32: ("varint", "UInt64(bitPattern: Int64(\(value)))")
            case .uint32: ("varint", "UInt64(\(value))")
            case .sint64: ("zigzag", value)
            case .bool: ("varint", "\(value) ? 1 : 0")
            case .string: ("string", value)
            case .bytes: (self.field.isText ? "string" : "bytes", value)
            }
        case .enumeration: ("varint", "UInt64(\(value).rawValue)")
        case .message: ("message", value)
        }
    }

    /// Returns a statement that writes a value with its key.
    func write(_ value: String, key: String? = nil) -> String {
        let (method, value) = self.argument(value)
        return "writer.\(method)(\(value), key: \(key ?? self.keyName))"
    }

    /// Returns an expression that reads a value.
    func read(from reader: String) -> String {
        switch self.field.type {
        case .scalar(let type):
            switch type {
            case .double: "Double(bitPattern: try \(reader).fixed64())"
            case .fixed64: "try \(reader).fixed64()"
            case .sfixed64: "Int64(bitPattern: try \(reader).fixed64())"
            case .float: "Float(bitPattern: try \(reader).fixed32())"
            case .fixed32: "try \(reader).fixed32()"
            case .sfixed32: "Int32(bitPattern: try \(reader).fixed32())"
            case .sint32: "try \(reader).zigzag32()"
            case .int64: "Int64(bitPattern: try \(reader).varint())"
            case .uint64: "try \(reader).varint()"
            case .int32: "Int32(truncatingIfNeeded: try \(reader).varint())"
            case .uint32: "UInt32(truncatingIfNeeded: try \(reader).varint())"
            case .sint64: "try \(reader).zigzag()"
            case .bool: "try \(reader).varint() != 0"
            case .string: "try \(reader).string()"
            case .bytes: self.field.isText ? "try \(reader).string()" : "[UInt8](try \(reader).bytes())"
            }
        case .enumeration(let name): "\(name)(rawValue: UInt32(truncatingIfNeeded: try \(reader).varint()))"
        case .message: "try \(reader).nestedMessage()"
        }
    }

    private var innerChoice: Bool {
        guard case .message(let name) = self.field.type, let message = self.schema.message(name) else { return false }
        return message.isValue
    }

    // MARK: The field

    func writeSize(_ writer: inout SourceWriter) {
        if self.isPacked {
            writer.block("if \(self.isSet)") { writer in
                self.writePackedSize(&writer)
                writer.line("size &+= \(self.keySize) &+ lengthDelimitedSize(packedSize)")
            }
        } else if self.field.isRepeated {
            writer.short("for element in \(self.name)", "size &+= \(self.keySize) &+ \(self.size(of: "element"))")
        } else if self.field.isOptional {
            let size = self.size(of: "value")
            let condition = Int(size) == nil ? "let value = \(self.name)" : self.isSet
            writer.short("if \(condition)", "size &+= \(self.keySize) &+ \(size)")
        } else if let constant = self.field.native?.constant {
            let size = self.wireType(of: self.field.type) == 1 ? 8 : self.varintSize(of: constant)
            writer.line("size &+= \(self.keySize + size)")
        } else if case .message = self.field.type {
            writer.line("size &+= \(self.keySize) &+ \(self.size(of: self.name))")
        } else if let fixed = Int(self.size(of: self.name)) {
            writer.line("if \(self.isSet) { size &+= \(self.keySize + fixed) }")
        } else {
            writer.short("if \(self.isSet)", "size &+= \(self.keySize) &+ \(self.size(of: self.name))")
        }
    }

    private func varintSize(of value: UInt64) -> Int {
        var (size, rest) = (1, value >> 7)
        while rest > 0 { (size, rest) = (size + 1, rest >> 7) }
        return size
    }

    private func writePackedSize(_ writer: inout SourceWriter) {
        if let fixed = Int(self.size(of: "element")) {
            writer.line("let packedSize = \(self.name).count &* \(fixed)")
        } else {
            writer.line("var packedSize = 0")
            writer.line("for element in \(self.name) { packedSize &+= \(self.size(of: "element")) }")
        }
    }

    func writeEncode(_ writer: inout SourceWriter) {
        if self.isPacked {
            writer.block("if \(self.isSet)") { writer in
                self.writePackedSize(&writer)
                writer.line("writer.varint(UInt64(packedSize), key: \(self.keyName))")
                let (method, value) = self.argument("element")
                writer.line("for element in \(self.name) { writer.\(method)(\(value)) }")
            }
        } else if self.field.isRepeated, self.innerChoice {
            writer.block("for element in \(self.name)") { writer in
                writer.line("writer.key(\(self.keyName))")
                writer.line("element.encodeProtobufWithLength(into: &writer)")
            }
        } else if self.field.isRepeated {
            writer.short("for element in \(self.name)", self.write("element"))
        } else if self.field.isOptional {
            writer.short("if let value = \(self.name)", self.write("value"))
        } else if let constant = self.field.native?.constant {
            let method = self.wireType(of: self.field.type) == 1 ? "fixed64" : "varint"
            writer.line("writer.\(method)(\(constant.swiftLiteral), key: \(self.keyName))")
        } else if case .message = self.field.type {
            writer.line(self.write(self.name))
        } else if self.field.type == .scalar(.bool) {
            writer.line("if \(self.isSet) { writer.varint(1, key: \(self.keyName)) }")
        } else {
            writer.short("if \(self.isSet)", self.write(self.name))
        }
    }

    /// Writes the `case` that reads the field, for a `switch` over the keys.
    func writeDecode(_ writer: inout SourceWriter) {
        let target = self.field.isConstant ? Naming.declared(self.field.swiftName) : self.name
        if self.isPacked {
            // Also accept numbers that are not packed.
            let type = self.wireType(of: self.field.type)
            let single = "\(self.keyName) & ~7" + (type == 0 ? "" : " | \(type)")
            writer.line("case \(self.keyName):")
            writer.indented { writer in
                writer.line("var elements = try reader.nested(\"\(self.message.name)\")")
                writer.short("while !elements.isAtEnd", "\(target).append(\(self.read(from: "elements")))")
            }
            writer.switchCase(single, "\(target).append(\(self.read(from: "reader")))")
        } else if self.field.isRepeated {
            writer.line("case \(self.keyName):")
            writer.line("    reader.reserveCapacity(of: &\(target), key: key)")
            writer.line("    \(target).append(\(self.read(from: "reader")))")
        } else if case .message(let type) = self.field.type {
            let cast = self.field.isOptional ? " as \(type)" : ""
            writer.switchCase(self.keyName, "\(target) = try reader.nestedMessage(after: \(target))\(cast)")
        } else {
            writer.switchCase(self.keyName, "\(target) = \(self.read(from: "reader"))")
        }
    }
}

extension SwiftGenerator {
    func protobuf(_ message: Message, _ writer: inout SourceWriter) {
        let fields = message.fields.filter { $0.oneof == nil }.sorted { $0.number < $1.number }
            .map { ProtobufField(field: $0, message: message, schema: self.schema) }
        let oneofs = message.oneofs.map(\.swiftName)
        writer.block("extension \(message.name): ProtobufMessage") { writer in
            self.protobufSize(fields, oneofs, &writer)
            writer.line()
            writer.line("@inlinable")
            if fields.isEmpty, oneofs.isEmpty {
                writer.line("public func encodeProtobuf(into writer: inout ProtobufWriter) {}")
            } else {
                writer.block("public func encodeProtobuf(into writer: inout ProtobufWriter)") { writer in
                    for field in fields { field.writeEncode(&writer) }
                    for name in oneofs { writer.line("self.\(name)?.encodeProtobufField(into: &writer)") }
                }
            }
            writer.line()
            self.protobufDecode(fields, message, &writer)
        }
        guard !message.fields.isEmpty else { return }
        writer.line()
        self.protobufKeys(message, &writer)
    }

    private func protobufSize(_ fields: [ProtobufField], _ oneofs: [String], _ writer: inout SourceWriter) {
        writer.line("@inlinable")
        if fields.isEmpty, oneofs.isEmpty { return writer.line("public var protobufEncodedSize: Int { 0 }") }
        writer.block("public var protobufEncodedSize: Int") { writer in
            writer.line("var size = 0")
            for field in fields { field.writeSize(&writer) }
            for name in oneofs { writer.line("size &+= self.\(name)?.protobufFieldSize ?? 0") }
            writer.line("return size")
        }
    }

    private func protobufDecode(_ fields: [ProtobufField], _ message: Message, _ writer: inout SourceWriter) {
        let constants = fields.filter(\.field.isConstant)
        writer.line("@inlinable")
        writer.block("public init(protobuf reader: inout ProtobufReader) throws(WireError)") { writer in
            writer.line("self.init()")
            for field in constants {
                writer.line("var \(Naming.declared(field.field.swiftName)): \(field.field.swiftType) = 0")
            }
            self.decodeFields(fields, message, &writer)
            for field in constants {
                let name = Naming.declared(field.field.swiftName)
                let literal = (field.field.native?.constant ?? 0).swiftLiteral
                writer.short("guard \(name) == \(literal) else", "throw reader.error(.invalidValue)")
            }
        }
    }

    private func decodeFields(_ fields: [ProtobufField], _ message: Message, _ writer: inout SourceWriter) {
        guard !fields.isEmpty || !message.oneofs.isEmpty else {
            writer.line("while let key = try reader.nextKey() { try reader.skip(key) }")
            return
        }
        writer.block("while let key = try reader.nextKey()") { writer in
            writer.line("switch key {")
            for field in fields { field.writeDecode(&writer) }
            if message.oneofs.isEmpty {
                writer.line("default: try reader.skip(key)")
            } else {
                self.decodeOneofs(message, &writer)
            }
            writer.line("}")
        }
    }

    private func decodeOneofs(_ message: Message, _ writer: inout SourceWriter) {
        writer.line("default:")
        for (index, oneof) in message.oneofs.enumerated() {
            let (name, type) = (oneof.swiftName, oneof.typeName)
            let condition = "if let member = try \(type)(protobuf: &reader, key: key, after: self.\(name)) {"
            writer.indented { writer in
                if index > 0 {
                    writer.replaceLastLine(with: "} else \(condition)")
                } else {
                    writer.line(condition)
                }
                writer.line("    self.\(name) = member")
                writer.line("}")
            }
        }
        writer.indented { writer in
            writer.replaceLastLine(with: "} else {")
            writer.line("    try reader.skip(key)")
            writer.line("}")
        }
    }
}
