// The rules for the dqlite encoding.

extension Validation {
    // MARK: Messages

    mutating func checkNativeMessages() {
        var requests: [Int: String] = [:]
        var responses: [Int: String] = [:]
        var raft: [Int: String] = [:]
        var commands: [Int: String] = [:]
        for message in self.schema.messages {
            if let option = message.nativeOption { self.checkExchange(option, of: message) }
            guard let native = message.native else {
                self.checkProtobufOnly(message)
                continue
            }
            self.checkOptions(native, of: message)
            guard !native.legacy else { continue }
            switch native.frame {
            case .request(let number): self.claim(number, "request", for: message, in: &requests)
            case .response(let number): self.claim(number, "response", for: message, in: &responses)
            case .raft(let number): self.claim(number, "raft message", for: message, in: &raft)
            case .command(let number): self.claim(number, "command", for: message, in: &commands)
            case .plain: break
            }
        }
        for message in self.schema.messages where message.native?.legacy == true {
            let number = message.native?.response ?? message.native?.request ?? -1
            let others = message.native?.response != nil ? responses : requests
            if others[number] == nil {
                self.fail(message.nativePosition, "\(message.name) is legacy, but no other message has the same number")
            }
        }
    }

    private mutating func claim(_ number: Int, _ kind: String, for message: Message, in known: inout [Int: String]) {
        if !(0...255).contains(number) {
            self.fail(message.nativePosition, "\(number) is not a valid \(kind) number; it must be between 0 and 255")
        }
        if let other = known[number] {
            self.fail(message.nativePosition, "\(other) already uses \(kind) \(number)")
        } else {
            known[number] = message.name
        }
    }

    /// Checks the options that connect a request with its response.
    private mutating func checkExchange(_ option: NativeMessage, of message: Message) {
        let position = message.nativePosition
        let isRequest = option.request != nil || option.protobufOnly && message.name.hasSuffix("Request")
        if !isRequest {
            for (name, isSet) in [
                ("answers", !option.answers.isEmpty), ("needs_database", option.needsDatabase),
                ("writes", option.writes), ("interruptible", option.interruptible),
                ("response_revision", !option.responseRevision.isEmpty),
            ] where isSet {
                self.fail(position, "only a request can have `\(name)`")
            }
        }
        guard !option.answers.isEmpty else { return }
        guard let response = self.schema.message(option.answers) else {
            return self.fail(position, "`answers` is \(option.answers), which is not a message")
        }
        guard response.native?.response != nil || response.isProtobufOnly, response.name.hasSuffix("Response") else {
            return self.fail(position, "`answers` is \(option.answers), which is not a response")
        }
        if option.request != nil, response.isProtobufOnly {
            self.fail(
                position,
                "\(message.name) exists in the dqlite encoding, but its response \(response.name) does not")
        }
        self.checkResponseRevision(of: response, to: message, option)
    }

    /// Checks that a client can request every revision of the response.
    private mutating func checkResponseRevision(
        of response: Message, to message: Message, _ option: NativeMessage
    ) {
        let position = message.nativePosition
        let revision = response.native?.revision ?? 0
        guard response.native?.revisionByRequest == true else {
            if !option.responseRevision.isEmpty {
                self.fail(position, "\(response.name) has no `revision_by_request`, so remove `response_revision`")
            }
            if option.request != nil, revision > option.revision {
                self.fail(
                    position,
                    "\(response.name) has revision \(revision), but \(message.name) has only revision "
                        + "\(option.revision), so no client could ask for it; add `revision: \(revision)`")
            }
            return
        }
        let field = message.fields.first { $0.name == option.responseRevision }
        guard let field, [.scalar(.uint32), .scalar(.uint64)].contains(field.type), !field.isRepeated else {
            return self.fail(
                position,
                "\(response.name) has `revision_by_request`, so `response_revision` must name a uint32 or uint64 of "
                    + message.name)
        }
    }

    /// Checks a message that the dqlite encoding does not contain.
    private mutating func checkProtobufOnly(_ message: Message) {
        guard let option = message.nativeOption else { return }
        let exchange = NativeMessage(
            answers: option.answers, protobufOnly: true, needsDatabase: option.needsDatabase, writes: option.writes,
            interruptible: option.interruptible, responseRevision: option.responseRevision, right: option.right,
            database: option.database)
        if option != exchange {
            self.fail(
                message.nativePosition,
                "\(message.name) exists only in the protobuf encoding, so it has no number, revision, or frame in the "
                    + "dqlite encoding")
        }
        for field in message.nativeFields {
            self.fail(
                field.nativePosition,
                "\(field.name) has a native form, but \(message.name) exists only in the protobuf encoding")
        }
    }

    private mutating func checkOptions(_ native: NativeMessage, of message: Message) {
        let position = message.nativePosition
        if native.request != nil, !message.name.hasSuffix("Request") || message.name == "Request" {
            self.fail(message.position, "the name of a request must end with Request")
        }
        if native.response != nil, !message.name.hasSuffix("Response") || message.name == "Response" {
            self.fail(message.position, "the name of a response must end with Response")
        }
        if native.request != nil || native.response != nil, !message.fields.isEmpty, message.nativeFields.isEmpty {
            self.fail(
                position,
                "the dqlite encoding would lose the fields of \(message.name); give them a native form, or replace the "
                    + "number with `protobuf_only: true`")
        }
        if native.slack > 0, native.raft == nil { self.fail(position, "only a raft message can have slack") }
        if native.slack < 0 || native.slack > 4096 {
            self.fail(position, "invalid slack of \(native.slack) bytes; it must be between 0 and 4096")
        }
        if native.legacy, native.request == nil, native.response == nil {
            self.fail(position, "only a request or a response can be legacy")
        }
        if native.revision > 0, native.request == nil, native.response == nil {
            self.fail(position, "only a request or a response can have revisions")
        }
        if !(0...255).contains(native.revision) {
            self.fail(position, "invalid revision \(native.revision); it must be between 0 and 255")
        }
        if native.revisionByRequest, native.response == nil || native.revision == 0 {
            self.fail(position, "`revision_by_request` is only for responses with more than one revision")
        }
    }

    // MARK: Fields

    mutating func checkNativeFields(of message: Message) {
        guard let native = message.native, !message.isChoice || message.fields.isEmpty else { return }
        var trailing: Field?
        var protobufOnly: Field?
        let fields = message.nativeFields
        for field in message.fields {
            guard let place = field.native else {
                protobufOnly = protobufOnly ?? field
                continue
            }
            if let other = protobufOnly {
                self.fail(
                    field.position,
                    "\(field.name) has a native form but follows \(other.name), which has none; put native fields first"
                )
                protobufOnly = nil
            }
            if let other = trailing, !place.trailing {
                self.fail(
                    field.nativePosition,
                    "\(field.name) follows \(other.name), which is trailing, so it must be trailing too")
            }
            if place.trailing { trailing = trailing ?? field }
            if field.isOptional {
                self.fail(field.nativePosition, "the dqlite encoding has no `optional`; use `trailing` or `since`")
            }
            if case .scalar(let type) = field.type, !type.hasNativeForm {
                self.fail(field.nativePosition, "the dqlite encoding has no form for \(type.name)")
            }
            self.checkForm(of: field, in: message)
            self.checkRange(of: field, in: message)
            self.checkRevision(of: field, in: message, native)
            self.checkModifiers(of: field, in: message)
            self.checkTrailing(field, in: message, native)
        }
        for (index, field) in fields.enumerated() {
            self.checkNeighbors(of: field, at: index, in: fields, of: message)
        }
        self.checkPayload(of: message, native)
    }

    /// Checks that the form is valid for the type of the field.
    private mutating func checkForm(of field: Field, in message: Message) {
        guard let form = field.native?.form else { return }
        let isBytes = field.type == .scalar(.bytes)
        let isText = field.type == .scalar(.string) || isBytes && field.isText
        if field.isText, !isBytes {
            self.fail(field.typePosition, "the option `text` is for bytes; \(field.name) is \(field.type)")
        }
        let isList = [.tuple, .counted, .array, .rows].contains(form)
        if isList, !field.isRepeated { self.fail(field.nativePosition, "\(form.name) is for repeated fields") }
        if !isList, field.isRepeated {
            self.fail(field.nativePosition, "\(form.name) is for single values; \(field.name) is repeated")
        }
        var mismatch: String?
        switch form {
        case .word:
            if field.type == .scalar(.int32) || !field.type.isIntegral && field.type != .scalar(.double) {
                mismatch = "64-bit integers, unsigned integers, enumerations, bool, and double"
            }
        case .half, .short, .byte:
            let signed: Set<FieldType> = [.scalar(.int64), .scalar(.sint64)]
            if !field.type.isIntegral { mismatch = "integers, enumerations, and bool" }
            if signed.contains(field.type) || field.type == .scalar(.int32) && form != .half {
                mismatch = "unsigned integers, enumerations, and bool"
            }
        case .text, .unpaddedText: if !isText { mismatch = "string and for bytes with the option `text`" }
        case .blob, .unpaddedBlob, .rest, .payloadHalf, .payloadWord:
            if !isBytes || field.isText { mismatch = "bytes without the option `text`" }
        case .tuple, .rows:
            if self.message(of: field)?.isChoice != true { mismatch = "messages with a single oneof, such as Value" }
        case .counted:
            if field.type == .scalar(.double) || field.type == .scalar(.int32) {
                mismatch = "messages, string, bytes, and integers"
            }
        case .array: if field.type != .scalar(.uint64) { mismatch = "uint64" }
        case .rowsEnd: if field.type != .scalar(.bool) { mismatch = "bool" }
        case .inline: if self.message(of: field) == nil { mismatch = "messages" }
        }
        if let mismatch {
            self.fail(field.nativePosition, "\(form.name) is for \(mismatch); \(field.name) is \(field.type)")
        }
        if form == .counted || form == .inline, let inner = self.message(of: field) {
            self.checkContained(inner, by: field)
        }
    }

    private func message(of field: Field) -> Message? {
        guard case .message(let name) = field.type else { return nil }
        return self.schema.message(name)
    }

    /// Checks a message that another message contains. It must not have a frame, and a decoder must be able to detect
    /// its end from its fields.
    private mutating func checkContained(_ inner: Message, by field: Field) {
        guard let native = inner.native else {
            self.fail(
                field.typePosition,
                "the dqlite encoding does not contain \(inner.name), so \(field.name) cannot have a native form")
            return
        }
        if native.frame != .plain {
            self.fail(field.typePosition, "\(inner.name) has its own frame, so another message cannot contain it")
        }
        if inner.isChoice { self.fail(field.nativePosition, "\(inner.name) is a oneof; use TUPLE or ROWS") }
        for part in inner.nativeFields {
            guard let place = part.native else { continue }
            if place.trailing || place.form == .rest {
                self.fail(
                    field.typePosition,
                    "\(inner.name).\(part.name) must be at the end of a message, so another message cannot contain "
                        + "\(inner.name)"
                )
            }
        }
        if inner.fields.contains(where: { $0.native == nil }) {
            self.fail(field.typePosition, "\(inner.name) has fields that the dqlite encoding does not contain")
        }
    }

    private mutating func checkRevision(of field: Field, in message: Message, _ native: NativeMessage) {
        guard let place = field.native else { return }
        if !(0...255).contains(place.since) {
            self.fail(field.nativePosition, "invalid revision \(place.since); it must be between 0 and 255")
        }
        guard native.frame != .plain else { return }
        if place.since > native.revision {
            self.fail(
                field.nativePosition,
                "\(field.name) exists since revision \(place.since), but the highest revision of \(message.name) is "
                    + "\(native.revision)"
            )
        }
        if place.form == .counted || place.form == .inline, let inner = self.message(of: field) {
            for part in inner.nativeFields where (part.native?.since ?? 0) > native.revision {
                self.fail(
                    field.typePosition,
                    "\(inner.name).\(part.name) exists since revision \(part.native?.since ?? 0), "
                        + "but the highest revision of \(message.name) is \(native.revision)")
            }
        }
    }

    private mutating func checkModifiers(of field: Field, in message: Message) {
        guard let place = field.native else { return }
        let isNumber = place.form.bits != nil
        if let constant = place.constant {
            let types: [FieldType] = [.scalar(.uint32), .scalar(.uint64), .scalar(.fixed64)]
            if !types.contains(field.type) || !isNumber {
                self.fail(
                    field.nativePosition,
                    "a constant must be a uint32, uint64, or fixed64 in WORD, HALF, SHORT, or BYTE")
            } else {
                let bits = min(place.form.bits ?? 64, field.type == .scalar(.uint32) ? 32 : 64)
                if bits < 64, constant >> UInt64(bits) != 0 {
                    self.fail(field.nativePosition, "the constant \(constant) does not fit in \(bits) bits")
                }
            }
            if constant == 0 {
                self.fail(
                    field.nativePosition,
                    "a constant must not be zero, because a decoder could not distinguish it from a missing field")
            }
            if place.trailing { self.fail(field.nativePosition, "a constant cannot be trailing") }
        }
        if place.trailing, !(isNumber || [.text, .blob].contains(place.form)) {
            self.fail(field.nativePosition, "only numbers, TEXT, and BLOB can be trailing, not \(place.form.name)")
        }
        if place.trailing, place.since > 0 {
            self.fail(field.nativePosition, "a field cannot have both `trailing` and `since`")
        }
        if !(0...4096).contains(place.padding) {
            self.fail(field.nativePosition, "invalid padding of \(place.padding) bytes; it must be between 0 and 4096")
        }
        if place.padding > 0, !isNumber {
            self.fail(field.nativePosition, "only numbers can have padding, not \(place.form.name)")
        }
        if place.form != .array, !place.count.isEmpty {
            self.fail(field.nativePosition, "only ARRAY can have `count`, not \(place.form.name)")
        }
    }

    /// Checks that a decoder can detect whether a trailing field is missing, which requires that the message ends where
    /// the field would start. A plain structure is followed by other data, and a decoder would read slack or padding as
    /// the field.
    private mutating func checkTrailing(_ field: Field, in message: Message, _ native: NativeMessage) {
        guard field.native?.trailing == true else { return }
        if native.frame == .plain {
            self.fail(
                field.nativePosition,
                "a field of a plain structure cannot be trailing, because the data after the structure would be read "
                    + "as \(field.name)"
            )
        } else if native.slack > 0 {
            self.fail(
                field.nativePosition,
                "a field before slack cannot be trailing, because the slack would be read as \(field.name)")
        }
        if native.padded {
            self.fail(
                field.nativePosition,
                "a field before padding cannot be trailing, because the padding would be read as \(field.name)")
        }
    }

    /// Reports enumeration values that are too large for the form of a field.
    private mutating func checkRange(of field: Field, in message: Message) {
        guard case .enumeration(let name) = field.type, let form = field.native?.form, let bits = form.bits, bits < 32,
            let enumeration = self.schema.enumeration(name)
        else { return }
        for value in enumeration.cases where value.number >> bits != 0 {
            self.fail(
                value.position,
                "\(value.name) is \(value.number), which does not fit in \(message.name).\(field.name), a \(form.name)"
            )
        }
    }

    /// Checks the fields before and after a field whose form requires or forbids certain neighbors.
    private mutating func checkNeighbors(of field: Field, at index: Int, in fields: [Field], of message: Message) {
        guard let place = field.native else { return }
        let previous = index > 0 ? fields[index - 1].native?.form : nil
        let next = index + 1 < fields.count ? fields[index + 1].native?.form : nil
        switch place.form {
        case .array: self.checkCount(place.count, of: field, before: index, in: fields)
        case .rows:
            if previous != .counted || next != .rowsEnd {
                self.fail(
                    field.nativePosition, "ROWS must be between the COUNTED column names and ROWS_END")
            }
        case .rowsEnd:
            if previous != .rows { self.fail(field.nativePosition, "ROWS_END must follow ROWS") }
        case .rest:
            if next != nil {
                self.fail(field.nativePosition, "\(field.name) contains all remaining bytes, so no field can follow it")
            }
            if message.native?.padded == true {
                self.fail(field.nativePosition, "a message with REST cannot be padded")
            }
        case .tuple:
            // A tuple without values has no bytes. A decoder can recognize it only at the end of the message.
            if next != nil { self.fail(field.nativePosition, "\(field.name) is a TUPLE, so no field can follow it") }
        default: break
        }
    }

    private mutating func checkCount(_ name: String, of field: Field, before index: Int, in fields: [Field]) {
        guard !name.isEmpty else {
            self.fail(
                field.nativePosition,
                "\(field.name) is an ARRAY; set `count` to the field that contains the number of elements")
            return
        }
        guard let position = fields.firstIndex(where: { $0.name == name }) else {
            self.fail(field.nativePosition, "the count of \(field.name), \(name), is not a native field of the message")
            return
        }
        let count = fields[position]
        let types: [FieldType] = [.scalar(.uint32), .scalar(.uint64)]
        if position >= index {
            self.fail(field.nativePosition, "the count of \(field.name), \(name), must be before it")
        }
        if !types.contains(count.type) || count.isRepeated || count.native?.constant != nil {
            self.fail(
                field.nativePosition,
                "the count of \(field.name), \(name), must be a uint32 or uint64 without a constant")
        }
    }

    /// Checks that a decoder can find the payload. Its position follows from the header of a raft message, or from the
    /// fixed size of a plain structure.
    private mutating func checkPayload(of message: Message, _ native: NativeMessage) {
        if let field = message.nativeFields.first(where: { $0.native?.form.isPayload == true }) {
            let isFixed = message.nativeFields.allSatisfy { field in
                field.native.map { $0.form.bits != nil || $0.form.isPayload } ?? true
            }
            switch native.frame {
            case .raft: break
            case .plain where isFixed: break
            case .plain:
                self.fail(field.nativePosition, "a plain structure with a payload can have only fields of fixed size")
            default:
                self.fail(
                    field.nativePosition, "only raft messages, and messages that they contain, can have a payload")
            }
        }
        for field in message.nativeFields where field.native?.form == .counted || field.native?.form == .inline {
            guard let inner = self.message(of: field), native.raft == nil else { continue }
            if inner.nativeFields.contains(where: { $0.native?.form.isPayload == true }) {
                self.fail(field.typePosition, "\(inner.name) has a payload, so only a raft message can contain it")
            }
        }
    }
}
