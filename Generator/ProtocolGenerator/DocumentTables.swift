/// Generates the tables and sections of the documentation from the schema.
struct DocumentTables {
    let schema: Schema

    private static let separator = " · "

    // MARK: Indexes

    /// Returns a table of the forms.
    func formTable() -> [String] {
        ["| Form | Bytes |", "| --- | --- |"]
            + self.schema.forms.filter { $0.number != 0 }.map { "| `\($0.name)` | \(Self.cell($0.comment)) |" }
    }

    /// Returns a table of the type codes of values.
    func typeCodes() -> [String] {
        let fields = self.schema.message("Value")?.fields ?? []
        return ["| Code | `Value` | Form | Protobuf | Meaning |", "| --: | --- | --- | --- | --- |"]
            + fields.map { field in
                let form = field.isUnit ? "`WORD`, zero" : "`\(field.native?.form.name ?? "")`"
                return "| \(field.number) | `\(field.name)` | \(form) | `\(field.type)` | \(Self.cell(field.comment)) |"
            }
    }

    /// Returns a table of the requests or responses, sorted by number.
    func index(_ kind: String) -> [String] {
        let isRequest = kind == "requests"
        let head =
            isRequest
            ? ["| Number | Request | Revisions | Response |", "| --: | --- | --- | --- |"]
            : ["| Number | Response | Revisions |", "| --: | --- | --- |"]
        return head
            + self.exchanged(kind).map { number, message in
                let legacy = message.native?.legacy == true ? ", legacy" : ""
                let revision = message.native?.revision ?? 0
                let revisions = number == nil ? "protobuf only" : revision == 0 ? "0" : "0 to \(revision)"
                let row = "| \(number.map { "\($0)" } ?? "") | \(self.link(message.name))\(legacy) | \(revisions) |"
                return isRequest ? row + " \(message.response.map(self.link) ?? "none") |" : row
            }
    }

    /// Returns the requests or responses with their numbers in the dqlite encoding. Messages that exist only in the
    /// protobuf encoding are at the end, except for those that the file of the envelopes defines.
    private func exchanged(_ kind: String) -> [(number: Int?, message: Message)] {
        let numbered = self.schema.messages.compactMap { message -> (number: Int, message: Message)? in
            switch (kind, message.native?.frame) {
            case ("requests", .request(let number)), ("responses", .response(let number)): (number, message)
            default: nil
            }
        }.sorted { ($0.0, $0.1.position) < ($1.0, $1.1.position) }
        let suffix = kind == "requests" ? "Request" : "Response"
        let others = self.schema.files.filter { $0.name != "envelope" }.flatMap(\.messages)
        return numbered.map { ($0.number, $0.message) }
            + others.filter { $0.isProtobufOnly && $0.name.hasSuffix(suffix) }.map { (nil, $0) }
    }

    // MARK: Sections

    /// Returns a section for each request or response, sorted by number.
    func sections(_ kind: String) -> [String] { self.exchanged(kind).flatMap { self.section($0.message) } }

    /// Returns a section for each type in a file, except for requests and responses. If `protobuf` is `false`, the
    /// tables omit the protobuf encoding, because nodes do not use it for these messages.
    func sections(file name: String, protobuf: Bool) -> [String] {
        guard let file = self.schema.files.first(where: { $0.name == name }) else { return [] }
        let exchanged = Set((self.exchanged("requests") + self.exchanged("responses")).map(\.message.name))
        let messages = file.messages.filter { !exchanged.contains($0.name) }
        let sections =
            messages.map { ($0.position, self.section($0, protobuf: protobuf)) }
            + file.enumerations.map { ($0.position, self.section($0)) }
        return sections.sorted { $0.0 < $1.0 }.flatMap(\.1)
    }

    /// Returns the sections for the files of clients, except for those of the envelopes and the values.
    func clientSections() -> [String] {
        let paths = self.schema.clientPaths
        return self.schema.files.filter { paths.contains($0.path) && !["envelope", "value"].contains($0.name) }
            .flatMap { self.sections(file: $0.name, protobuf: true) }
    }

    /// Returns the comment at the start of a file.
    func comment(file name: String) -> [String] {
        Self.prose(self.schema.files.first { $0.name == name }?.comment ?? "")
    }

    private func section(_ enumeration: Enumeration) -> [String] {
        ["### \(enumeration.name)", ""] + Self.prose(enumeration.comment) + [
            "", "| Value | Name | Meaning |", "| --: | --- | --- |",
        ]
            + enumeration.cases.map { "| \($0.number) | `\($0.name)` | \(Self.cell($0.comment)) |" } + [""]
    }

    private func section(_ message: Message, protobuf: Bool = true) -> [String] {
        var lines = ["### \(message.name)", ""]
        let facts = self.facts(of: message)
        if !facts.isEmpty { lines += [facts.joined(separator: Self.separator), ""] }
        lines += Self.prose(message.comment) + [""]
        guard !message.fields.isEmpty else { return lines + ["No fields.", ""] }
        if message.native == nil { return lines + self.protobufTable(of: message) + [""] }
        return lines + self.nativeTable(of: message, protobuf: protobuf) + [""]
    }

    /// Returns the properties to show below the heading, such as the number of the message.
    private func facts(of message: Message) -> [String] {
        guard let option = message.nativeOption else { return [] }
        var facts: [String] = []
        switch option.frame {
        case .request(let number): facts = ["**Request \(number)**"]
        case .response(let number): facts = ["**Response \(number)**\(option.legacy ? ", legacy" : "")"]
        case .raft(let number):
            facts = ["**Message \(number)**", self.headerLength(of: message, option)].compactMap { $0 }
        case .command(let number): facts = ["**Command \(number)**"]
        case .plain where option.protobufOnly: facts = ["**Protobuf encoding only**"]
        case .plain: return []
        }
        if option.revision > 0 { facts.append("revisions 0 to \(option.revision)") }
        let envelope = Envelope.allCases.first { $0.field(of: message, in: self.schema) != nil }
        if let response = message.response {
            facts.append("response: \(self.link(response))")
        } else if envelope == .request {
            facts.append("no response")
        }
        if let right = option.right, right != .connect { facts.append("right: `\(right)`") }
        if let field = envelope?.field(of: message, in: self.schema), !option.legacy {
            facts.append("envelope field \(field.number), `\(field.name)`")
        }
        return facts
    }

    private func headerLength(of message: Message, _ native: NativeMessage) -> String? {
        let sizes = message.nativeFields.map { field in
            field.native?.form.bits.map { $0 / 8 + (field.native?.padding ?? 0) }
        }
        guard !sizes.contains(nil) else { return nil }
        let size = sizes.compactMap { $0 }.reduce(native.slack, +)
        let trailing = message.nativeFields.filter { $0.native?.trailing == true }
        guard !trailing.isEmpty else { return "header of \(size) bytes" }
        let names = trailing.map { "`\($0.name)`" }.joined(separator: ", ")
        return "header of \(size) bytes, \(size - 8 * trailing.count) without \(names)"
    }

    // MARK: Fields

    private func protobufTable(of message: Message) -> [String] {
        var lines = ["| Field | Number | Type | Meaning |", "| --- | --: | --- | --- |"]
        for field in message.fields {
            var meaning = field.comment
            if meaning.isEmpty, case .message(let name) = field.type {
                meaning = self.schema.message(name)?.comment ?? ""
                meaning = meaning.isEmpty ? "" : Self.firstSentence(meaning)
            }
            lines.append("| `\(field.name)` | \(field.number) | \(self.type(of: field)) | \(Self.cell(meaning)) |")
        }
        return lines
    }

    private func nativeTable(of message: Message, protobuf: Bool) -> [String] {
        var lines =
            protobuf
            ? ["| At | Form | Field | Protobuf | Meaning |", "| --- | --- | --- | --- | --- |"]
            : ["| At | Form | Field | Meaning |", "| --- | --- | --- | --- |"]
        var place = Place()
        func row(_ at: String, _ form: String, _ field: String, _ type: String, _ meaning: String) {
            lines.append("| \(at) | \(form) | \(field) |\(protobuf ? " \(type) |" : "") \(meaning) |")
        }
        for field in message.fields {
            let type = "\(field.number), \(self.type(of: field))"
            guard let native = field.native else {
                row("", "—", "`\(field.name)`", type, Self.cell(field.comment))
                continue
            }
            row(
                place.text, self.form(of: field, native), "`\(field.name)`", type,
                self.meaning(of: field, native, in: message))
            place.advance(by: native.form.headerSize, field: field.name)
            if native.padding > 0 {
                row(place.text, "\(native.padding) bytes", "", "", "Unused. Zeros when written, ignored when read.")
                place.advance(by: native.padding, field: field.name)
            }
        }
        let native = message.native ?? NativeMessage()
        if native.slack > 0 {
            row(
                "", "\(native.slack) bytes", "", "",
                "Unused. Counted in the length of the header, and ignored when read.")
        }
        if native.padded {
            row("", "up to 7 bytes", "", "", "Padding to a multiple of 8 bytes. Zeros when written, ignored when read.")
        }
        return lines
    }

    /// The offset of the next field, from the start of the message or from the end of the last field of variable size.
    private struct Place {
        private var offset = 0
        private var variable: String?

        var text: String {
            guard let variable = self.variable else { return "\(self.offset)" }
            return self.offset == 0 ? "after `\(variable)`" : "after `\(variable)` + \(self.offset)"
        }

        mutating func advance(by size: Int?, field: String) {
            self.offset = size.map { self.offset + $0 } ?? 0
            if size == nil { self.variable = field }
        }
    }

    private func form(of field: Field, _ native: NativeField) -> String {
        switch (native.form, field.type) {
        case (.counted, .message(let name)), (.inline, .message(let name)):
            "`\(native.form.name)` of \(self.link(name))"
        case (.counted, .scalar(.string)): "`COUNTED` of `TEXT`"
        case (.array, _): "`ARRAY` of `WORD`"
        default: "`\(native.form.name)`"
        }
    }

    private func meaning(of field: Field, _ native: NativeField, in message: Message) -> String {
        var sentences = [Self.cell(field.comment)]
        if native.since > 0 { sentences.append("*Since revision \(native.since).*") }
        if native.trailing { sentences.append("*May be missing at the end. Then it is zero.*") }
        if let constant = native.constant {
            let shown = constant < 256 ? "\(constant)" : "0x" + String(constant, radix: 16)
            sentences.append("*Always \(shown).*")
        }
        if !native.count.isEmpty { sentences.append("*Their number is in `\(native.count)`.*") }
        return sentences.joined(separator: " ")
    }

    private func type(of field: Field) -> String {
        let label = field.modifier
        switch field.type {
        case .scalar(let type): return "\(label)`\(type.name)`"
        case .message("Value"): return "\(label)[Value](#values)"
        case .message(let name), .enumeration(let name): return label + self.link(name)
        }
    }

    // MARK: Text

    private func link(_ name: String) -> String { "[\(name)](#\(name.lowercased().filter { $0 != "." }))" }

    /// Converts a comment to a single line for a table cell.
    private static func cell(_ comment: String) -> String {
        comment.split(separator: "\n").joined(separator: " ").replacing("|", with: "\\|")
    }

    private static func firstSentence(_ comment: String) -> String {
        let text = comment.split(separator: "\n").joined(separator: " ")
        guard let end = text.firstRange(of: ". ") else { return text }
        return String(text[..<end.lowerBound]) + "."
    }

    /// Returns the lines of a comment.
    private static func prose(_ comment: String) -> [String] {
        comment.split(separator: "\n", omittingEmptySubsequences: false).map { String($0) }
    }
}

extension Form {
    /// Size of the field in the header in bytes, or `nil` if the size depends on the value.
    fileprivate var headerSize: Int? {
        switch self {
        case .payloadHalf: 4
        case .payloadWord: 8
        default: self.bits.map { $0 / 8 }
        }
    }
}
