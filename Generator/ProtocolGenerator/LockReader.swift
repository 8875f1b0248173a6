/// Reads `schema.lock` into a ``Schema``. Positions refer to the lock file. All comments are empty, because the lock
/// file does not record them.
struct LockReader {
    private let name: String
    private var enumerations: [Enumeration] = []
    private var messages: [Message] = []
    private var position = SourcePosition()
    private var isInMessage = false

    /// Returns the schema in `text`. Errors contain `name` as the name of the file.
    static func schema(from text: String, name: String) throws(SchemaErrors) -> Schema {
        var reader = LockReader(name: name)
        for (index, line) in text.split(separator: "\n", omittingEmptySubsequences: false).enumerated() {
            let indent = line.prefix { $0 == " " }.count
            reader.position = SourcePosition(file: name, line: index + 1, column: indent + 1)
            let content = line.dropFirst(indent)
            guard !content.isEmpty, !content.hasPrefix("#") else { continue }
            guard reader.read(content, isMember: indent > 0) else {
                let error = SchemaError(
                    position: reader.position, message: "invalid line in the lock file: \"\(content)\"")
                throw SchemaErrors(errors: [error])
            }
        }
        return reader.finish()
    }

    private init(name: String) { self.name = name }

    private mutating func read(_ content: Substring, isMember: Bool) -> Bool {
        if isMember, content.hasPrefix("file ") || content.hasPrefix("option ") { return self.detail(content) }
        let (start, properties) = Self.split(content)
        let words = start.split(separator: " ")
        guard isMember else {
            guard words.count == 2 else { return false }
            switch words[0] {
            case "enum":
                self.isInMessage = false
                self.enumerations.append(Enumeration())
                self.enumerations[self.enumerations.count - 1].name = String(words[1])
                self.enumerations[self.enumerations.count - 1].position = self.position
                return properties.isEmpty
            case "message":
                self.isInMessage = true
                var message = Message()
                message.name = String(words[1])
                message.position = self.position
                if !properties.isEmpty {
                    guard let native = Self.nativeMessage(properties) else { return false }
                    message.nativeOption = native
                }
                self.messages.append(message)
                return true
            default: return false
            }
        }
        if words.first == "reserved" { return self.reserved(words.dropFirst()) }
        guard let number = words.first.flatMap({ Int($0) }) else { return false }
        return self.isInMessage
            ? self.field(number, words.dropFirst(), properties) : self.value(number, words.dropFirst())
    }

    /// Reads the file of the last type, or an option of the last message or field.
    private mutating func detail(_ content: Substring) -> Bool {
        let (words, last) = (content.split(separator: " ", maxSplits: 3).map(String.init), self.messages.count - 1)
        switch (words[0], words.count, self.isInMessage) {
        case ("file", 2, true): self.messages[last].file = words[1]
        case ("file", 2, false) where !self.enumerations.isEmpty:
            self.enumerations[self.enumerations.count - 1].file = words[1]
        case ("option", 4, true) where self.messages[last].fields.isEmpty:
            self.messages[last].fixedOptions[words[1]] = words[3]
        case ("option", 4, true):
            self.messages[last].fields[self.messages[last].fields.count - 1].fixedOptions[words[1]] = words[3]
        default: return false
        }
        return true
    }

    private mutating func value(_ number: Int, _ words: ArraySlice<Substring>) -> Bool {
        guard words.count == 1, let name = words.first, !self.enumerations.isEmpty else { return false }
        self.enumerations[self.enumerations.count - 1].cases.append(
            EnumerationCase(name: String(name), number: number, position: self.position))
        return true
    }

    private mutating func field(_ number: Int, _ words: ArraySlice<Substring>, _ properties: [Substring]) -> Bool {
        var words = words
        var field = Field()
        field.number = number
        field.position = self.position
        field.isRepeated = words.first == "repeated"
        field.isOptional = words.first == "optional"
        if field.isRepeated || field.isOptional { words = words.dropFirst() }
        guard words.count == 2 || words.count == 4, let type = words.popFirst(), let name = words.popFirst(),
            !self.messages.isEmpty
        else { return false }
        // `finish()` determines whether the type is a message or an enumeration.
        field.type = Self.scalar(type) ?? .message(String(type))
        field.name = String(name)
        if !words.isEmpty {
            guard words.popFirst() == "in", let oneof = words.popFirst() else { return false }
            field.oneof = self.oneof(String(oneof))
        }
        guard Self.read(properties, into: &field) else { return false }
        self.messages[self.messages.count - 1].fields.append(field)
        return true
    }

    private mutating func oneof(_ name: String) -> Int {
        let last = self.messages.count - 1
        if let index = self.messages[last].oneofs.firstIndex(where: { $0.name == name }) { return index }
        self.messages[last].oneofs.append(Oneof(name: name, position: self.position))
        return self.messages[last].oneofs.count - 1
    }

    private mutating func reserved(_ words: ArraySlice<Substring>) -> Bool {
        guard let first = words.first else { return false }
        let name = first.hasPrefix("\"") ? [String(first.dropFirst().dropLast())] : []
        var range: [ClosedRange<Int>] = []
        if name.isEmpty {
            guard let start = Int(first), let end = words.last.flatMap({ Int($0) }), start <= end else { return false }
            range = [start...end]
        }
        if self.isInMessage {
            self.messages[self.messages.count - 1].reservedNumbers += range
            self.messages[self.messages.count - 1].reservedNames += name
        } else {
            guard !self.enumerations.isEmpty else { return false }
            self.enumerations[self.enumerations.count - 1].reservedNumbers += range
            self.enumerations[self.enumerations.count - 1].reservedNames += name
        }
        return true
    }

    private func finish() -> Schema {
        let names = Set(self.enumerations.map(\.name))
        var file = SchemaFile()
        file.path = self.name
        file.enumerations = self.enumerations
        file.messages = self.messages.map { message in
            var message = message
            for index in message.fields.indices {
                if case .message(let name) = message.fields[index].type, names.contains(name) {
                    message.fields[index].type = .enumeration(name)
                }
            }
            return message
        }
        var schema = Schema()
        schema.files = [file]
        return schema
    }

    // MARK: Properties

    /// Splits a line at its colon, and the text after the colon at its commas.
    private static func split(_ content: Substring) -> (start: Substring, properties: [Substring]) {
        guard let colon = content.firstIndex(of: ":") else { return (content, []) }
        let properties = content[content.index(after: colon)...].split(separator: ",").map { property in
            property.drop { $0 == " " }
        }
        return (content[..<colon], properties)
    }

    private static func scalar(_ name: Substring) -> FieldType? {
        (1...18).lazy.compactMap { ScalarType(rawValue: $0) }.first { $0.name == name }.map { .scalar($0) }
    }

    private static func nativeMessage(_ properties: [Substring]) -> NativeMessage? {
        var native = NativeMessage()
        for property in properties {
            let words = property.split(separator: " ")
            let number = words.count == 2 ? Int(words[1]) : nil
            switch words.first {
            case "plain": break
            case "request": native.request = number
            case "response": native.response = number
            case "raft": native.raft = number
            case "command": native.command = number
            case "revision" where property == "revision by request": native.revisionByRequest = true
            case "revision": native.revision = number ?? 0
            case "padded": native.padded = true
            case "slack": native.slack = number ?? 0
            case "legacy": native.legacy = true
            case "protobuf" where property == "protobuf only": native.protobufOnly = true
            case "answered" where words.count == 3: native.answers = String(words[2])
            default: return nil
            }
        }
        return native
    }

    private static func read(_ properties: [Substring], into field: inout Field) -> Bool {
        var native: NativeField?
        for property in properties {
            let words = property.split(separator: " ")
            let argument = words.dropFirst().first
            switch words.first {
            case "since": native?.since = argument.flatMap { Int($0) } ?? 0
            case "trailing": native?.trailing = true
            case "padding": native?.padding = argument.flatMap { Int($0) } ?? 0
            case "count": native?.count = argument.map { String($0) } ?? ""
            case "constant": native?.constant = argument.flatMap { UInt64($0) }
            case "text": field.isText = true
            case "unit": field.isUnit = true
            default:
                guard let form = Form.allCases.first(where: { $0.name == property }) else { return false }
                native = NativeField(form: form)
            }
        }
        field.native = native
        return true
    }
}
