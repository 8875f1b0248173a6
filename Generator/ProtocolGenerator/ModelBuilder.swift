import DqliteWire
import SwiftProtobuf

extension Schema {
    /// Reads and validates a descriptor set. In errors, `root` precedes the paths of files, unless it is empty.
    ///
    /// - Parameter isReleased: Whether to skip ``Validation``, whose rules may be newer than a release.
    init(descriptorSet bytes: [UInt8], root: String, isReleased: Bool = false) throws {
        func failure(_ message: String) -> SchemaErrors {
            let position = SourcePosition(file: root.isEmpty ? "schema" : root)
            return SchemaErrors(errors: [SchemaError(position: position, message: message)])
        }
        let set: DescriptorSet
        do {
            set = try DescriptorSet(serializedBytes: bytes)
        } catch BinaryDecodingError.invalidUTF8 {
            throw failure("a comment is not valid UTF-8; save each file of the schema in that encoding")
        }
        var builder = ModelBuilder(root: root)
        let schema = builder.build(set)
        guard !schema.files.isEmpty else { throw failure("the descriptor set contains no file of the schema") }
        // Validation needs a complete model.
        let errors = builder.errors.isEmpty && !isReleased ? Validation.errors(in: schema) : builder.errors
        guard errors.isEmpty else { throw SchemaErrors(errors: Array(Set(errors)).sorted()) }
        self = schema
    }
}

/// Builds the model from a descriptor set.
///
/// The builder reports what the model cannot represent. ``Validation`` reports violations of the schema's rules.
struct ModelBuilder {
    /// The numbers of the options in options.proto.
    enum Option {
        static let nativeMessage = 50001
        static let native = 50002
        static let text = 50003
        static let unit = 50004
        static let critical = 50005
    }

    let root: String
    private(set) var errors: [SchemaError] = []
    private var file = FileDescriptor()
    private var locations: [[Int]: SourceLocation] = [:]
    private var options = OptionReader()
    private var package: String { self.file.package }

    init(root: String) { self.root = root }

    mutating func build(_ set: DescriptorSet) -> Schema {
        // Files that define options describe the schema and are not part of it.
        let files = set.file.filter { !$0.name.hasPrefix("google/protobuf/") }
        let names = Set(files.filter(\.extension.isEmpty).map(\.name))
        var schema = Schema()
        self.options = OptionReader(set)
        for file in files {
            self.file = file
            self.locations = file.locations()
            if names.contains(file.name) {
                schema.files.append(self.build(file, of: names))
            } else if let index = file.enumType.firstIndex(where: { $0.name == "Form" }) {
                schema.forms = self.build(file.enumType[index], path: [5, index]).cases
            }
        }
        return schema
    }

    private mutating func build(_ file: FileDescriptor, of names: Set<String>) -> SchemaFile {
        var result = SchemaFile()
        result.path = file.name
        result.package = file.package
        result.position = self.position([12])
        result.comment = self.comment([12])
        result.imports = file.dependency.filter(names.contains)
        if file.syntax != "proto3" {
            self.fail(
                result.position, "the syntax must be proto3, not \(file.syntax.isEmpty ? "proto2" : file.syntax)")
        }
        if file.package != "dqlite" {
            self.fail(self.position([2]), "the package must be dqlite, not \"\(file.package)\"")
        }
        if !file.service.isEmpty { self.fail(self.position([6, 0]), "services are not supported") }
        for (index, message) in file.messageType.enumerated() { self.add(message, path: [4, index], to: &result) }
        for (index, enumeration) in file.enumType.enumerated() {
            result.enumerations.append(self.build(enumeration, path: [5, index]))
        }
        return result
    }

    /// Adds a message, and the types that it declares.
    private mutating func add(_ message: MessageDescriptor, path: [Int], to file: inout SchemaFile) {
        file.messages.append(self.build(message, path: path))
        for (index, var nested) in message.nestedType.enumerated() where !nested.options.mapEntry {
            nested.name = "\(message.name).\(nested.name)"
            self.add(nested, path: path + [3, index], to: &file)
        }
        for (index, var nested) in message.enumType.enumerated() {
            nested.name = "\(message.name).\(nested.name)"
            file.enumerations.append(self.build(nested, path: path + [4, index]))
        }
    }

    private mutating func build(_ message: MessageDescriptor, path: [Int]) -> Message {
        var result = Message()
        result.name = message.name
        result.file = self.file.name
        result.fixedOptions = self.options.fixedOptions(in: message.options)
        result.comment = self.comment(path)
        result.position = self.position(path + [1], or: path)
        // The end of a message's range is exclusive, unlike that of an enumeration's range.
        result.reservedNumbers = message.reservedRange.map { Int($0.start)...Int(max($0.start, $0.end - 1)) }
        result.reservedNames = message.reservedName
        if !message.extensionRange.isEmpty { self.fail(result.position, "extensions are not supported") }
        result.nativePosition = self.position(path + [7, Option.nativeMessage], or: path + [1])
        let custom = CustomOptions(message.options.unknownFields)
        if let bytes = custom.messages[Option.nativeMessage] {
            let option: NativeMessage = self.nativeMessage(bytes, at: result.nativePosition)
            self.checkNumbers(of: option, named: result.fixedOptions, at: result.nativePosition)
            result.nativeOption = option
        }
        if let bytes = custom.messages[Option.critical] {
            result.criticalFields = self.fieldRange(bytes, at: self.position(path + [7, Option.critical]))
        }
        for (index, oneof) in message.oneofDecl.enumerated() {
            let isSynthetic = message.field.contains { $0.proto3Optional && $0.oneofIndex == index }
            guard !isSynthetic else { continue }
            let path = path + [8, index]
            result.oneofs.append(
                Oneof(name: oneof.name, comment: self.comment(path), position: self.position(path + [1], or: path)))
        }
        let mapEntries = Set(message.nestedType.filter(\.options.mapEntry).map(\.name))
        for (index, field) in message.field.enumerated() {
            guard let field = self.build(field, path: path + [2, index], mapEntries: mapEntries) else { continue }
            result.fields.append(field)
            guard case .message = field.type, result.criticalFields?.contains(field.number) == true, !field.isOptional,
                !field.isRepeated, field.oneof == nil
            else { continue }
            self.fail(
                field.position,
                "the critical field \(field.name) would always be sent, so older nodes would refuse every message; "
                    + "make it `optional`")
        }
        return result
    }

    private mutating func build(_ field: FieldDescriptor, path: [Int], mapEntries: Set<String>) -> Field? {
        var result = Field()
        result.name = field.name
        result.number = Int(field.number)
        result.comment = self.comment(path)
        result.isRepeated = field.label == .repeated
        result.fixedOptions = self.options.fixedOptions(in: field.options)
        result.isOptional = field.proto3Optional
        result.oneof = field.hasOneofIndex && !field.proto3Optional ? Int(field.oneofIndex) : nil
        result.position = self.position(path + [1], or: path)
        result.numberPosition = self.position(path + [3], or: path)
        result.typePosition = self.position(path + [5], or: path + [6])
        result.nativePosition = self.position(path + [8, Option.native], or: path + [1])
        if field.label == .required {
            self.fail(self.position(path + [4], or: path), "`required` is not supported")
            return nil
        }
        guard let type = self.type(of: field, path: path, mapEntries: mapEntries) else { return nil }
        result.type = type
        if field.options.hasPacked, !field.options.packed {
            self.fail(self.position(path + [8, 2], or: path), "repeated numbers are always packed; remove the option")
        }
        let custom = CustomOptions(field.options.unknownFields)
        result.isText = custom.flags[Option.text] == true
        result.isUnit = custom.flags[Option.unit] == true
        if let bytes = custom.messages[Option.native] {
            result.native = self.nativeField(bytes, at: result.nativePosition)
        }
        return result
    }

    private mutating func type(of field: FieldDescriptor, path: [Int], mapEntries: Set<String>) -> FieldType? {
        let position = self.position(path + [5], or: path + [6])
        switch field.type {
        case .message, .enum:
            let prefix = ".\(self.package)."
            guard field.typeName.hasPrefix(prefix) else {
                self.fail(position, "\(field.typeName.dropFirst()) is not a type of the schema")
                return nil
            }
            let name = String(field.typeName.dropFirst(prefix.count))
            if let entry = name.split(separator: ".").last, mapEntries.contains(String(entry)) {
                self.fail(
                    self.position(path + [6], or: path),
                    "maps are not supported; use a repeated message with a key and a value")
                return nil
            }
            return field.type == .message ? .message(name) : .enumeration(name)
        case .group:
            self.fail(position, "groups are not supported")
            return nil
        default:
            guard let type = ScalarType(rawValue: field.type.rawValue) else {
                self.fail(position, "type \(field.type) is not supported")
                return nil
            }
            return .scalar(type)
        }
    }

    private mutating func build(_ enumeration: EnumerationDescriptor, path: [Int]) -> Enumeration {
        var result = Enumeration()
        result.name = enumeration.name
        result.file = self.file.name
        result.comment = self.comment(path)
        result.position = self.position(path + [1], or: path)
        result.reservedNumbers = enumeration.reservedRange.map { Int($0.start)...Int(max($0.start, $0.end)) }
        result.reservedNames = enumeration.reservedName
        if enumeration.options.allowAlias {
            self.fail(result.position, "aliases of enumeration values are not supported")
        }
        for (index, value) in enumeration.value.enumerated() {
            let path = path + [2, index]
            result.cases.append(
                EnumerationCase(
                    name: value.name, number: Int(value.number), comment: self.comment(path),
                    position: self.position(path + [1], or: path)))
        }
        return result
    }

    // MARK: Custom options

    private mutating func nativeMessage(_ bytes: [UInt8], at position: SourcePosition) -> NativeMessage {
        var result = NativeMessage()
        self.readOption(bytes, at: position) { (reader, key) throws(WireError) in
            switch key {
            case .varint(1): result.request = try reader.integer()
            case .varint(2): result.response = try reader.integer()
            case .varint(3): result.raft = try reader.integer()
            case .varint(4): result.command = try reader.integer()
            case .varint(5): result.revision = try reader.integer()
            case .varint(6): result.revisionByRequest = try reader.varint() != 0
            case .varint(7): result.padded = try reader.varint() != 0
            case .varint(8): result.slack = try reader.integer()
            case .varint(9): result.legacy = try reader.varint() != 0
            case .lengthDelimited(10): result.answers = try reader.string()
            case .varint(11): result.protobufOnly = try reader.varint() != 0
            case .varint(12): result.needsDatabase = try reader.varint() != 0
            case .varint(13): result.writes = try reader.varint() != 0
            case .varint(14): result.interruptible = try reader.varint() != 0
            case .lengthDelimited(15): result.responseRevision = try reader.string()
            case .varint(16): result.right = Right(rawValue: try reader.integer())
            case .lengthDelimited(17): result.database = try reader.string()
            default: return false
            }
            return true
        }
        let numbers = [result.request, result.response, result.raft, result.command].compactMap { $0 }
        if numbers.count > 1 {
            self.fail(position, "a message can set only one of `request`, `response`, `raft`, and `command`")
        }
        return result
    }

    /// ``Compatibility`` compares these options by name, and the generator reads them by number. If options.proto had
    /// other numbers, the code would change without a finding.
    private mutating func checkNumbers(of option: NativeMessage, named: [String: String], at position: SourcePosition) {
        let values: [(name: String, value: String, unset: String)] = [
            ("right", option.right.map { "\($0)".uppercased() } ?? "RIGHT_UNSPECIFIED", "RIGHT_UNSPECIFIED"),
            ("needs_database", "\(option.needsDatabase)", "false"), ("writes", "\(option.writes)", "false"),
            ("interruptible", "\(option.interruptible)", "false"),
            ("response_revision", option.responseRevision.debugDescription, "\"\""),
            ("database", option.database.debugDescription, "\"\""),
        ]
        for (name, value, unset) in values {
            let written: String = named["native_message.\(name)"] ?? unset
            guard written != value else { continue }
            self.fail(
                position, "the generator reads `\(name): \(written)` as \(value); restore the numbers in options.proto")
        }
    }

    private mutating func fieldRange(_ bytes: [UInt8], at position: SourcePosition) -> ClosedRange<Int>? {
        var (first, last) = (0, 0)
        self.readOption(bytes, at: position) { (reader, key) throws(WireError) in
            switch key {
            case .varint(1): first = try reader.integer()
            case .varint(2): last = try reader.integer()
            default: return false
            }
            return true
        }
        guard first > 0, first <= last else {
            self.fail(position, "invalid range of fields: \(first) to \(last)")
            return nil
        }
        return first...last
    }

    private mutating func nativeField(_ bytes: [UInt8], at position: SourcePosition) -> NativeField? {
        var result = NativeField()
        var form = 0
        self.readOption(bytes, at: position) { (reader, key) throws(WireError) in
            switch key {
            case .varint(1): form = try reader.integer()
            case .varint(2): result.since = try reader.integer()
            case .varint(3): result.trailing = try reader.varint() != 0
            case .varint(4): result.padding = try reader.integer()
            case .lengthDelimited(5): result.count = try reader.string()
            case .varint(6): result.constant = try reader.varint()
            default: return false
            }
            return true
        }
        guard form != 0 else {
            if result != NativeField() {
                self.fail(position, "a field with the form PROTOBUF_ONLY cannot have other native options")
            }
            return nil
        }
        guard let known = Form(rawValue: form) else {
            self.fail(position, "the generator does not know form \(form) of options.proto")
            return nil
        }
        result.form = known
        return result
    }

    private mutating func readOption(
        _ bytes: [UInt8], at position: SourcePosition,
        _ read: (inout ProtobufReader, UInt32) throws(WireError) -> Bool
    ) {
        let unknown = bytes.withUnsafeBytes { buffer -> UInt32? in
            var reader = ProtobufReader(buffer, message: "option")
            do throws(WireError) {
                while let key = try reader.nextKey() {
                    guard try read(&reader, key) else { return key >> 3 }
                }
                return nil
            } catch {
                return 0
            }
        }
        if let unknown { self.fail(position, "the generator does not know field \(unknown) of this option") }
    }

    // MARK: Positions and comments

    private mutating func fail(_ position: SourcePosition, _ message: String) {
        self.errors.append(SchemaError(position: position, message: message))
    }

    private func position(_ path: [Int], or fallback: [Int] = []) -> SourcePosition {
        let name = self.root.isEmpty ? self.file.name : "\(self.root)/\(self.file.name)"
        guard let span = (self.locations[path] ?? self.locations[fallback])?.span, span.count >= 2 else {
            return SourcePosition(file: name)
        }
        return SourcePosition(file: name, line: Int(span[0]) + 1, column: Int(span[1]) + 1)
    }

    /// Returns the comment above an element, without the space after `//`.
    private func comment(_ path: [Int]) -> String {
        guard let text = self.locations[path]?.comment, !text.isEmpty else { return "" }
        var lines = text.split(separator: "\n", omittingEmptySubsequences: false).map { line in
            String(line.hasPrefix(" ") ? line.dropFirst() : line)
        }
        while lines.last?.isEmpty == true { lines.removeLast() }
        while lines.first?.isEmpty == true { lines.removeFirst() }
        return lines.joined(separator: "\n")
    }
}
