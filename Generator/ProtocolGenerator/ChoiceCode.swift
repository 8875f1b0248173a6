// Generates the enumeration and the view for a message that consists of a single oneof, such as `Value`.

extension Field {
    fileprivate var isViewedBytes: Bool { self.native?.form == .text || self.native?.form == .blob }

    fileprivate func payload(view: Bool) -> String {
        if self.isUnit { return "" }
        return "(\(view && self.isViewedBytes ? "UnsafeRawBufferPointer" : self.swiftElement))"
    }
}

extension SwiftGenerator {
    /// Returns the fields. The one with the option `unit` is first, because it is the default.
    private func ordered(_ message: Message) -> [Field] {
        message.fields.filter(\.isUnit) + message.fields.filter { !$0.isUnit }
    }

    func choice(_ message: Message, _ writer: inout SourceWriter) {
        let head = "enum \(message.name.simpleName): Hashable, Sendable"
        self.declare(message.name, of: message.file, comment: message.comment, head, &writer) { writer in
            for field in self.ordered(message) {
                writer.documentation(field.comment)
                writer.line("case \(Naming.declared(field.swiftName))\(field.payload(view: false))")
            }
        }
        self.conformance(of: message, &writer)
        writer.line()
        writer.line("// MARK: The dqlite encoding")
        writer.line()
        writer.block("extension \(message.name)") { writer in
            self.typeCode(message, &writer)
            writer.line()
            self.choiceDqliteSize(message, &writer)
            writer.line()
            self.choiceDqliteEncode(message, &writer)
            writer.line()
            self.choiceDqliteDecode(message, view: false, &writer)
        }
        writer.line()
        writer.line("// MARK: The protobuf encoding")
        writer.line()
        self.choiceProtobuf(message, &writer)
        writer.line()
        self.protobufKeys(message, &writer)
        writer.line()
        writer.block("extension \(message.name)") { writer in
            writer.documentation("The type codes in the dqlite encoding.")
            writer.block("public enum TypeCode") { writer in
                for field in message.fields {
                    let name = Naming.declared(field.swiftName)
                    writer.line("@inlinable public static var \(name): UInt8 { \(field.number) }")
                }
            }
        }
    }

    func choiceView(_ message: Message, _ writer: inout SourceWriter) {
        writer.documentation(
            "A ``\(message.name)`` whose text and bytes point into the memory that it was read from. Do not use it "
                + "after that memory is freed. Text is not checked to be valid UTF-8.")
        writer.block("public enum \(message.name)View") { writer in
            for field in self.ordered(message) {
                writer.documentation(field.comment)
                writer.line("case \(Naming.declared(field.swiftName))\(field.payload(view: true))")
            }
        }
        writer.line()
        writer.block("extension \(message.name)View") { writer in
            self.typeCode(message, &writer)
            writer.line()
            self.choiceDqliteDecode(message, view: true, &writer)
            writer.line()
            self.choiceProtobufDecode(message, view: true, &writer)
        }
    }

    private func typeCode(_ message: Message, _ writer: inout SourceWriter) {
        writer.documentation("The type code in the dqlite encoding.")
        writer.line("@inlinable @inline(__always)")
        writer.block("public var typeCode: UInt8") { writer in
            writer.line("switch self {")
            for field in message.fields {
                writer.line("case .\(field.swiftName): \(message.name).TypeCode.\(field.swiftName)")
            }
            writer.line("}")
        }
    }

    // MARK: The dqlite encoding

    private func choiceDqliteSize(_ message: Message, _ writer: inout SourceWriter) {
        let words = message.fields.filter { $0.native?.form == .word }
        let texts = message.fields.filter { $0.native?.form == .text }
        let blobs = message.fields.filter { $0.native?.form == .blob }
        writer.documentation(
            "Returns the size in the dqlite encoding, in bytes.\n\n"
                + "- Throws: ``WireEncodingError`` with the name `field` if a string contains NUL."
        )
        writer.line("@inlinable @inline(__always)")
        writer.block("public func dqliteSize(field: StaticString) throws(WireEncodingError) -> Int") { writer in
            writer.line("switch self {")
            if !words.isEmpty { writer.line("case \(words.map { ".\($0.swiftName)" }.joined(separator: ", ")): 8") }
            for field in texts {
                writer.line("case .\(field.swiftName)(let text): try dqliteTextSize(text, field: field)")
            }
            for field in blobs {
                writer.line("case .\(field.swiftName)(let bytes): 8 &+ roundedUpToWord(bytes.count)")
            }
            writer.line("}")
        }
    }

    private func choiceDqliteEncode(_ message: Message, _ writer: inout SourceWriter) {
        writer.documentation("Writes the value without its type code.")
        writer.line("@inlinable @inline(__always)")
        writer.block("public func encodeDqlite(into writer: inout WordWriter)") { writer in
            writer.line("switch self {")
            for field in message.fields {
                if field.isUnit {
                    writer.line("case .\(field.swiftName): writer.word(0)")
                    continue
                }
                let statement =
                    switch field.native?.form {
                    case .text: "writer.text(value)"
                    case .blob: "value.withUnsafeBytes { writer.blob($0) }"
                    default: self.wordStatement(field)
                    }
                writer.line("case .\(field.swiftName)(let value): \(statement)")
            }
            writer.line("}")
        }
    }

    private func wordStatement(_ field: Field) -> String {
        switch field.swiftElement {
        case "Bool": "writer.word(value ? 1 : 0)"
        case "Double": "writer.word(value.bitPattern)"
        case "Int64": "writer.word(UInt64(bitPattern: value))"
        default: "writer.word(UInt64(value))"
        }
    }

    private func choiceDqliteDecode(_ message: Message, view: Bool, _ writer: inout SourceWriter) {
        writer.documentation("Reads a value with the given type code.")
        writer.line("@inlinable @inline(__always)")
        writer.block("public init(dqlite reader: inout WordReader, typeCode: UInt8) throws(WireError)") { writer in
            writer.line("switch typeCode {")
            for field in message.fields {
                let code = "\(message.name).TypeCode.\(field.swiftName)"
                if field.isUnit {
                    writer.line("case \(code):")
                    writer.line("    _ = try reader.word()")
                    writer.line("    self = .\(field.swiftName)")
                    continue
                }
                let value =
                    switch field.native?.form {
                    case .text: view ? "try reader.textBytes()" : "try reader.text()"
                    case .blob: view ? "try reader.blobBytes()" : "[UInt8](try reader.blobBytes())"
                    default: self.wordExpression(field)
                    }
                writer.line("case \(code): self = .\(field.swiftName)(\(value))")
            }
            writer.line("default: throw reader.error(.invalidValue)")
            writer.line("}")
        }
    }

    private func wordExpression(_ field: Field) -> String {
        switch field.swiftElement {
        case "Bool": "try reader.word() != 0"
        case "Double": "Double(bitPattern: try reader.word())"
        case "Int64": "Int64(bitPattern: try reader.word())"
        case "UInt64": "try reader.word()"
        default: "try reader.halfInWord()"
        }
    }

    // MARK: The protobuf encoding

    private func choiceProtobuf(_ message: Message, _ writer: inout SourceWriter) {
        writer.block("extension \(message.name): ProtobufMessage") { writer in
            writer.line("@inlinable @inline(__always)")
            writer.block("public var protobufEncodedSize: Int") { writer in
                writer.line("switch self {")
                for field in message.fields {
                    let part = ProtobufField(field: field, message: message, schema: self.schema)
                    let size = part.size(of: "value")
                    let needsValue = Int(size) == nil
                    let total = Int(size).map { String($0 + part.keySize) } ?? "\(part.keySize) &+ \(size)"
                    writer.line("case .\(field.swiftName)\(needsValue ? "(let value)" : ""): \(total)")
                }
                writer.line("}")
            }
            writer.line()
            writer.line("@inlinable @inline(__always)")
            writer.block("public func encodeProtobuf(into writer: inout ProtobufWriter)") { writer in
                self.choiceEncodeCases(message, withLength: false, &writer)
            }
            writer.line()
            self.choiceProtobufDecode(message, view: false, &writer)
        }
        writer.line()
        writer.block("extension \(message.name)") { writer in
            writer.documentation("Writes the message preceded by its length.")
            writer.line("@inlinable @inline(__always)")
            writer.block("func encodeProtobufWithLength(into writer: inout ProtobufWriter)") { writer in
                self.choiceEncodeCases(message, withLength: true, &writer)
            }
        }
    }

    private func choiceEncodeCases(_ message: Message, withLength: Bool, _ writer: inout SourceWriter) {
        writer.line("switch self {")
        for field in message.fields {
            let part = ProtobufField(field: field, message: message, schema: self.schema)
            let write = field.isUnit ? "writer.varint(1, key: \(part.keyName))" : part.write("value")
            let pattern = "case .\(field.swiftName)\(field.isUnit ? "" : "(let value)"):"
            guard withLength else {
                writer.line("\(pattern) \(write)")
                continue
            }
            writer.line(pattern)
            let size = part.size(of: "value")
            if let fixed = Int(size) {
                writer.line("    writer.byte(\(fixed + part.keySize))")
            } else if field.isViewedBytes {
                writer.line("    writer.varint(UInt64(\(part.keySize) &+ \(size)))")
            } else {
                // A number takes at most 10 bytes, so the length fits into one byte.
                writer.line("    writer.byte(UInt8(truncatingIfNeeded: \(part.keySize) &+ \(size)))")
            }
            writer.line("    \(write)")
        }
        writer.line("}")
    }

    private func choiceProtobufDecode(_ message: Message, view: Bool, _ writer: inout SourceWriter) {
        if view { writer.documentation("Reads the message up to the end of the reader.") }
        let unit = message.fields.first(where: \.isUnit)?.swiftName ?? ""
        writer.line("@inlinable @inline(__always)")
        writer.block("public init(protobuf reader: inout ProtobufReader) throws(WireError)") { writer in
            writer.line("self = .\(unit)")
            writer.block("while let key = try reader.nextKey()") { writer in
                writer.line("switch key {")
                for field in message.fields {
                    let part = ProtobufField(field: field, message: message, schema: self.schema)
                    if field.isUnit {
                        writer.line("case \(part.qualifiedKeyName):")
                        writer.line("    _ = try reader.varint()")
                        writer.line("    self = .\(unit)")
                    } else {
                        let value = view && field.isViewedBytes ? "try reader.bytes()" : part.read(from: "reader")
                        writer.line("case \(part.qualifiedKeyName): self = .\(field.swiftName)(\(value))")
                    }
                }
                writer.line("default: try reader.skip(key)")
                writer.line("}")
            }
        }
    }
}
