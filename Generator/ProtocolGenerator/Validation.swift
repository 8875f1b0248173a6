/// Checks the rules of the schema that protoc does not check. The rules for the dqlite encoding are in
/// `Validation+Native.swift`.
struct Validation {
    let schema: Schema
    private(set) var errors: [SchemaError] = []

    static func errors(in schema: Schema) -> [SchemaError] {
        var validation = Validation(schema: schema)
        validation.checkComments()
        validation.checkNames()
        validation.checkNamesInC()
        validation.checkEnumerations()
        validation.checkOneofs()
        validation.checkContainment()
        validation.checkRights()
        validation.checkNativeMessages()
        for message in schema.messages { validation.checkNativeFields(of: message) }
        validation.checkEnvelope("Request", number: { $0.request })
        validation.checkEnvelope("Response", number: { $0.response })
        return validation.errors
    }

    private init(schema: Schema) { self.schema = schema }

    mutating func fail(_ position: SourcePosition, _ message: String) {
        self.errors.append(SchemaError(position: position, message: message))
    }

    // MARK: Comments

    private mutating func checkComments() {
        for file in self.schema.files {
            if file.comment.isEmpty {
                self.fail(file.position, "the file has no comment above `syntax`; describe its content")
            }
            for enumeration in file.enumerations {
                self.require(enumeration.comment, of: enumeration.name, at: enumeration.position)
                for value in enumeration.cases { self.require(value.comment, of: value.name, at: value.position) }
            }
            for message in file.messages {
                self.require(message.comment, of: message.name, at: message.position)
                for oneof in message.oneofs where !message.isValue {
                    self.require(oneof.comment, of: "\(message.name).\(oneof.name)", at: oneof.position)
                }
                for field in message.fields {
                    // The comment of a message also documents the oneof field that contains it.
                    if field.oneof != nil, case .message = field.type { continue }
                    self.require(field.comment, of: "\(message.name).\(field.name)", at: field.position)
                }
            }
        }
    }

    private mutating func require(_ comment: String, of name: String, at position: SourcePosition) {
        if comment.isEmpty { self.fail(position, "\(name) has no comment above it; add one for the documentation") }
    }

    // MARK: Names

    /// Type names that the generator, its target modules, or the generated files already use.
    private static let takenTypes: Set<String> = [
        "Any", "Array", "Bool", "ByteBuffer", "Character", "Collection", "Comparable", "CustomStringConvertible",
        "Date",
        "Double", "DqliteMessage",
        "DqliteRowsEncoder", "Duration", "Equatable", "Error", "Float", "FrameHeader", "Hashable", "Hasher", "Int",
        "Int32", "Int64", "Logger", "MessageKind", "Never", "Optional", "ParameterCursor", "ProtobufKey",
        "ProtobufMessage",
        "ProtobufOnlyMessage", "ProtobufReader", "ProtobufRowsEncoder", "ProtobufWriter", "Protocol",
        "RawRepresentable", "RequestHeader", "RequestKind", "RequestMessage", "RequestWithResponse", "ResponseHeader",
        "ResponseKind", "ResponseMessage", "Result", "Right", "RowCursor", "Self", "Sendable", "Sequence", "Set",
        "StaticString", "String", "Swift", "Task", "Type", "UInt16", "UInt32", "UInt64", "UInt8",
        "UnsafeRawBufferPointer",
        "Void", "WireEncoding", "WireEncodingError", "WireError", "WireMessage", "WordReader", "WordWriter",
    ]
    /// Member names that generated messages already use.
    private static let takenMembers: Set<String> = [
        "body", "hash", "hashValue", "init", "lowestRevision", "newestRevision", "protobufEncodedSize", "reduced",
        "responseRevision", "self", "type",
    ]

    private mutating func checkNames() {
        let views = self.schema.messages.filter(\.hasView).map { "\($0.name)View" }
        let taken = Self.takenTypes.union(views)
        for message in self.schema.messages {
            self.checkTypeName(message.name, at: message.position, taken: taken)
            self.checkMembers(of: message)
        }
        for enumeration in self.schema.enumerations {
            self.checkTypeName(enumeration.name, at: enumeration.position, taken: taken)
        }
    }

    private mutating func checkTypeName(_ fullName: String, at position: SourcePosition, taken: Set<String>) {
        let name = fullName.simpleName
        if taken.contains(name) { self.fail(position, "the name \(name) is already used in Swift") }
        if name.first?.isUppercase != true || name.contains("_") {
            self.fail(position, "\(name) is not a valid type name; write it like ExecSQLRequest")
        }
        guard let outer = fullName.outerName.flatMap(self.schema.message) else { return }
        if outer.oneofs.contains(where: { $0.typeName == name }) {
            self.fail(position, "the name \(name) is already used in Swift, for a oneof of \(outer.name)")
        }
        if self.isTopLevel(name) { self.fail(position, "in Swift, \(fullName) would hide \(name); use another name") }
    }

    private func isTopLevel(_ name: String) -> Bool {
        self.schema.message(name) != nil || self.schema.enumeration(name) != nil
    }

    private mutating func checkMembers(of message: Message) {
        var known: [String: String] = [:]
        for field in message.fields {
            if field.name.contains(where: \.isUppercase) || field.name.first?.isLetter != true {
                self.fail(field.position, "\(field.name) is not a valid field name; write it like database_id")
                continue
            }
            let name = Naming.property(field.name)
            if Self.takenMembers.contains(name), name != "type" {
                self.fail(field.position, "the name \(name) is already used in Swift")
            }
            if let other = known[name] {
                self.fail(field.position, "\(field.name) and \(other) have the same Swift name, \(name)")
            }
            known[name] = field.name
        }
        for oneof in message.oneofs where !message.isValue {
            if oneof.name.contains(where: \.isUppercase) || oneof.name.first?.isLetter != true {
                self.fail(oneof.position, "\(oneof.name) is not a valid name for a oneof; write it like database_id")
            }
            if let other = known[oneof.swiftName] {
                self.fail(oneof.position, "\(oneof.name) and \(other) have the same Swift name, \(oneof.swiftName)")
            }
            known[oneof.swiftName] = oneof.name
            if Self.takenTypes.contains(oneof.typeName)
                || message.fields.contains(where: { $0.swiftElement == oneof.typeName })
            {
                self.fail(oneof.position, "in Swift, \(oneof.name) would hide \(oneof.typeName); use another name")
            }
        }
    }

    // MARK: Enumerations

    private mutating func checkEnumerations() {
        for enumeration in self.schema.enumerations {
            if !enumeration.cases.contains(where: { $0.number == 0 }) {
                self.fail(
                    enumeration.position, "\(enumeration.name) has no value 0, which is the default of its fields")
            }
            let prefix = Naming.casePrefix(of: enumeration.name)
            var known: [String: String] = [:]
            for value in enumeration.cases {
                guard value.name.hasPrefix(prefix), value.name.count > prefix.count else {
                    self.fail(value.position, "\(value.name) must begin with \(prefix)")
                    continue
                }
                if value.number < 0 {
                    self.fail(value.position, "\(value.name) is negative, which the dqlite encoding does not support")
                }
                let name = Naming.enumerationCase(value.name, of: enumeration.name)
                if name.first?.isLetter != true {
                    self.fail(value.position, "the Swift name of \(value.name) would be \(name), which is not valid")
                }
                if ["description", "hash", "hashValue", "init", "rawValue", "self"].contains(name) {
                    self.fail(value.position, "the name \(name) is already used in Swift")
                }
                if let other = known[name] {
                    self.fail(value.position, "\(value.name) and \(other) have the same Swift name, \(name)")
                }
                known[name] = value.name
            }
        }
    }

    // MARK: Oneofs

    private mutating func checkOneofs() {
        for message in self.schema.messages {
            if message.isChoice, message.nativeFields.count > 0 {
                self.checkChoice(message)
                continue
            }
            for field in message.fields {
                if field.isUnit {
                    self.fail(field.position, "\(field.name) has the option `unit`, which is only for a oneof")
                }
                guard field.oneof != nil else { continue }
                if field.native != nil {
                    self.fail(
                        field.nativePosition,
                        "the dqlite encoding supports a oneof only in a message that contains nothing else")
                } else if case .message = field.type {
                } else if Envelope(rawValue: message.name) != nil {
                    self.fail(field.typePosition, "a field of this oneof must be a message")
                }
            }
        }
    }

    private mutating func checkChoice(_ message: Message) {
        if message.nativeOption != nil {
            self.fail(message.nativePosition, "a message with a single oneof has no frame; remove the option")
        }
        if message.name.outerName != nil { self.fail(message.position, "a oneof with native forms cannot be nested") }
        let units = message.fields.filter(\.isUnit)
        if units.count != 1 {
            let position = units.last?.position ?? message.position
            self.fail(
                position,
                "\(message.name) must have exactly one field with the option `unit`, which is the value if none is set")
        }
        for field in message.fields {
            guard let native = field.native else {
                self.fail(
                    field.position, "\(field.name) has no native form, but the other fields of this oneof have one")
                continue
            }
            if field.isUnit, field.type != .scalar(.bool) {
                self.fail(field.typePosition, "a field with the option `unit` must be a bool, not \(field.type)")
            }
            if ![.word, .text, .blob].contains(native.form) {
                self.fail(
                    field.nativePosition, "a field of a oneof must be WORD, TEXT, or BLOB, not \(native.form.name)")
            }
            if native.since > 0 || native.trailing || native.padding > 0 || native.constant != nil {
                self.fail(field.nativePosition, "a oneof cannot have `since`, `trailing`, `padding`, or `constant`")
            }
            if field.number > 13 {
                self.fail(field.numberPosition, "a type code must be at most 13; 14 and 15 mark the end of the rows")
            }
        }
    }

    // MARK: Containment

    /// Reports messages that contain themselves, directly or indirectly. A Swift structure cannot store a value of its
    /// own type.
    private mutating func checkContainment() {
        for message in self.schema.messages {
            for field in message.fields {
                guard case .message(let name) = field.type else { continue }
                var reached: Set<String> = []
                if self.reaches(message.name, from: name, &reached) {
                    self.fail(field.typePosition, "\(message.name) contains itself through \(field.name)")
                }
            }
        }
    }

    private func reaches(_ target: String, from name: String, _ reached: inout Set<String>) -> Bool {
        if name == target { return true }
        guard reached.insert(name).inserted, let message = self.schema.message(name) else { return false }
        for field in message.fields {
            if case .message(let next) = field.type, self.reaches(target, from: next, &reached) { return true }
        }
        return false
    }

    // MARK: Rights

    private mutating func checkRights() {
        for message in self.schema.messages {
            guard let option = message.nativeOption else { continue }
            let position = message.nativePosition
            guard Envelope.request.field(of: message, in: self.schema) != nil else {
                if option.right != nil || !option.database.isEmpty {
                    self.fail(position, "only a request can have `right` and `database`")
                }
                continue
            }
            guard let right = option.right else {
                self.fail(position, "say who may send \(message.name), for example with `right: ADMINISTER`")
                continue
            }
            if option.writes, right.rawValue < (option.needsDatabase ? Right.read : .write).rawValue {
                self.fail(position, "a request that writes needs the right WRITE, or READ with `needs_database`")
            }
            let needsName = (right == .read || right == .write) && !option.needsDatabase
            if needsName, self.type(at: option.database, in: message) != .scalar(.string) {
                self.fail(position, "the right applies to a database, so `database` must name a string of the request")
            } else if !needsName, !option.database.isEmpty {
                self.fail(position, "`database` is only for READ and WRITE without `needs_database`")
            }
        }
    }

    /// Returns the type of a field such as `piece.name`, or `nil` unless the path leads to exactly one value.
    private func type(at path: String, in message: Message) -> FieldType? {
        path.split(separator: ".").reduce(FieldType.message(message.name)) { (type: FieldType?, name) in
            guard case .message(let outer) = type else { return nil }
            return self.schema.message(outer)?.storedFields.first { $0.name == name && $0.modifier.isEmpty }?.type
        }
    }

    // MARK: Envelopes

    /// The field numbers of an envelope that belong to the messages of the dqlite encoding.
    private static let dqliteNumbers = 20...275

    /// Checks that the envelope of the protobuf encoding contains every request or response. If a message has a number
    /// in the dqlite encoding, its field has that number plus 20.
    private mutating func checkEnvelope(_ name: String, number: (NativeMessage) -> Int?) {
        let members = self.schema.messages.filter { message in
            guard let option = message.nativeOption, !option.legacy else { return false }
            return number(option) != nil || option.protobufOnly && message.name.hasSuffix(name)
        }
        guard let envelope = self.schema.message(name) else {
            if let first = members.first {
                self.fail(first.position, "the schema has no envelope \(name), which must contain \(first.name)")
            }
            return
        }
        for member in members {
            let number = member.native.flatMap(number).map { $0 + Self.dqliteNumbers.lowerBound }
            guard let field = envelope.fields.first(where: { $0.type == .message(member.name) && $0.oneof != nil })
            else {
                self.fail(
                    member.position,
                    "the envelope \(name) does not contain \(member.name); add it to the oneof as field "
                        + (number.map { "\($0)" } ?? "300 or higher"))
                continue
            }
            if let number, field.number != number {
                self.fail(
                    field.numberPosition,
                    "\(field.name) must be field \(number), which is the number of \(member.name), \(number - 20), "
                        + "plus 20"
                )
            }
            let title = Naming.member(Naming.title(member.name, without: name))
            if field.swiftName != title {
                self.fail(
                    field.position,
                    "\(field.name) must be named after \(member.name), so that its Swift name is \(title)"
                )
            }
        }
        for field in envelope.fields where field.oneof == nil && Self.dqliteNumbers.contains(field.number) {
            self.fail(
                field.numberPosition,
                "the numbers 20 to 275 of \(name) belong to the messages of the dqlite encoding; use another number")
        }
        for field in envelope.fields where field.oneof != nil {
            guard case .message(let type) = field.type else { continue }
            guard let member = members.first(where: { $0.name == type }) else {
                self.fail(
                    field.typePosition,
                    "\(type) is not a \(name.lowercased()): it needs a number in the dqlite encoding, or "
                        + "`option (schema.native_message) = { protobuf_only: true }`")
                continue
            }
            if member.isProtobufOnly, Self.dqliteNumbers.contains(field.number) {
                self.fail(
                    field.numberPosition,
                    "\(type) exists only in the protobuf encoding, but the numbers 20 to 275 belong to the dqlite "
                        + "encoding; use 300 or higher")
            } else if member.isProtobufOnly, (14..<Envelope.firstProtobufOnlyNumber).contains(field.number) {
                self.fail(field.numberPosition, "lower numbers are for the envelope's own fields; use 300 or higher")
            }
        }
    }
}

extension Message {
    /// Whether the message is a single oneof with native forms, like `Value`. Its Swift type is an enum.
    var isValue: Bool { self.isChoice && self.native != nil }

    /// Whether the generator writes a view for the message, which reads parameters without copying them.
    var hasView: Bool { self.fields.contains { $0.native?.form == .tuple } }
}
