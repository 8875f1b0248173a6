// Compares fields by number and, for initializers and the dqlite encoding, by order.

extension Compatibility {
    mutating func compareFields(_ released: Message, _ now: Message) {
        for field in released.fields {
            let namesake = now.fields.first { $0.name == field.name }
            guard let same = now.fields.first(where: { $0.number == field.number }) else {
                self.reportRemoved(field, namesake: namesake, of: released, now)
                continue
            }
            self.compare(field, of: released, with: same, of: now, namesake: namesake)
        }
        for field in now.fields where !released.fields.contains(where: { $0.number == field.number }) {
            let isMoved = released.fields.contains { $0.name == field.name }
            guard !isMoved else { continue }
            // If a message consists of a single oneof, its field numbers are type codes. Released versions reject an
            // unknown type code in the dqlite encoding, and read no value in the protobuf encoding.
            let warning =
                released.isChoice ? "; released versions cannot read it, so send it only on request" : ""
            self.addition(field.position, "field \(field.number) of \(now.name), `\(field.name)`, is new\(warning)")
        }
    }

    private mutating func reportRemoved(_ field: Field, namesake: Field?, of released: Message, _ now: Message) {
        if let namesake {
            self.breaksWire(
                namesake.numberPosition,
                "`\(field.name)` of \(now.name) changed from field \(field.number) to field \(namesake.number)")
            return
        }
        let removed = "field \(field.number) of \(now.name), \(self.description(of: field)),"
        if field.native != nil, !released.isChoice {
            self.breaksWire(
                now.position,
                "\(removed) was removed, but the dqlite encoding needs it; keep the field and document it as unused")
        } else if !now.reservedNumbers.contains(where: { $0.contains(field.number) }) {
            self.breaksWire(now.position, "\(removed) was removed; add `reserved \(field.number)`")
        } else {
            self.removal(now.position, removed)
        }
    }

    private mutating func compare(
        _ field: Field, of released: Message, with same: Field, of now: Message, namesake: Field?
    ) {
        let change =
            "field \(field.number) of \(now.name) changed from \(self.description(of: field)) "
            + "to \(self.description(of: same))"
        // If a field has another name but the same type and form, it was renamed, unless one of the names belongs to
        // another field.
        let isSameType = field.type == same.type && field.isRepeated == same.isRepeated
        let isSameForm = self.renamedCount(field.native, of: released, now) == same.native
        let isOther = namesake != nil || released.fields.contains { $0.name == same.name }
        if field.name != same.name, isOther || !isSameType || !isSameForm {
            if let namesake, namesake.number != field.number {
                self.breaksWire(
                    namesake.numberPosition,
                    "`\(field.name)` of \(now.name) changed from field \(field.number) to field \(namesake.number)")
            }
            self.breaksWire(same.numberPosition, "\(change); a number must not be reused")
            return
        }
        if field.name != same.name {
            self.breaksSource(
                same.position,
                "field \(field.number) of \(now.name) was renamed from `\(field.name)` to `\(same.name)`")
        }
        if field.type != same.type {
            self.breaksWire(same.typePosition, "\(change); a field must keep its type")
        } else if field.isRepeated != same.isRepeated {
            self.breaksWire(same.typePosition, "\(change); a field must stay repeated or singular")
        } else if !isSameForm {
            // compareNewNativeFields checks fields that are new in the dqlite encoding.
            if field.native != nil {
                self.breaksWire(same.nativePosition, "\(change); a field must keep its form in the dqlite encoding")
            }
        }
        if field.isText != same.isText || field.isUnit != same.isUnit || field.isOptional != same.isOptional {
            self.breaksSource(
                same.position, "field \(field.number) of \(now.name), `\(same.name)`, has another type in Swift")
        }
        self.compareOptions(
            field.fixedOptions, same.fixedOptions, of: "`\(same.name)` of \(now.name)", at: same.position)
        self.compareOneof(of: field, in: released, with: same, in: now)
    }

    private mutating func compareOneof(of field: Field, in released: Message, with same: Field, in now: Message) {
        let was = field.oneof.map { released.oneofs[$0].name }
        let name = same.oneof.map { now.oneofs[$0].name }
        guard was != name else { return }
        if let was, let name, let index = same.oneof, !now.oneofs.contains(where: { $0.name == was }),
            !released.oneofs.contains(where: { $0.name == name })
        {
            self.breaksSource(
                now.oneofs[index].position, "oneof `\(was)` of \(now.name) was renamed to `\(name)`")
        } else {
            func place(_ oneof: String?) -> String { oneof.map { "in oneof `\($0)`" } ?? "outside any oneof" }
            self.breaksWire(
                same.position,
                "field \(field.number) of \(now.name), `\(same.name)`, was \(place(was)) and is now \(place(name))")
        }
    }

    /// Returns the options of a released field, with the current name of the field that counts its elements.
    private func renamedCount(_ native: NativeField?, of released: Message, _ now: Message) -> NativeField? {
        guard var native, !native.count.isEmpty else { return native }
        if let number = released.fields.first(where: { $0.name == native.count })?.number,
            let name = now.fields.first(where: { $0.number == number })?.name
        {
            native.count = name
        }
        return native
    }

    /// Returns the description of a field for errors, such as "`repeated Value parameters` (TUPLE)".
    private func description(of field: Field) -> String {
        let start = "`\(field.modifier)\(field.type) \(field.name)`"
        guard let native = field.native else { return "\(start) (protobuf only)" }
        var options = [native.form.name]
        if native.since > 0 { options.append("since \(native.since)") }
        if native.trailing { options.append("trailing") }
        if native.padding > 0 { options.append("padding \(native.padding)") }
        if !native.count.isEmpty { options.append("count \(native.count)") }
        if let constant = native.constant { options.append("constant \(constant)") }
        return "\(start) (\(options.joined(separator: ", ")))"
    }

    /// Reports the first field that has moved among the parameters of the message's public initializer.
    mutating func compareInitializers(_ released: Message, _ now: Message) {
        guard self.schema.clientPaths.contains(now.file) else { return }
        let numbers: [Int] = released.storedFields.map(\.number)
        let fields: [Field] = now.storedFields.filter { numbers.contains($0.number) }
        let kept: [Int] = numbers.filter(fields.map(\.number).contains)
        guard let (field, _) = zip(fields, kept).first(where: { $0.number != $1 }) else { return }
        self.breaksSource(
            field.position,
            "`\(field.name)` of \(now.name) has moved up, which reorders the parameters of its Swift initializer")
    }

    // MARK: The dqlite encoding

    /// Reports the first field that has moved within the dqlite encoding since the release.
    mutating func compareNativeOrder(_ released: Message, _ now: Message) {
        // Only one field of a oneof is set, so the fields have no order.
        guard !released.isChoice else { return }
        let was = released.nativeFields.map(\.number).filter { number in
            now.nativeFields.contains { $0.number == number }
        }
        let fields = now.nativeFields.filter { was.contains($0.number) }
        guard let index = fields.indices.first(where: { fields[$0].number != was[$0] }) else { return }
        let field = fields[index]
        func place(_ position: Int?, in names: [String]) -> String {
            guard let position, position > 0 else { return "the start" }
            return "after `\(names[position - 1])`"
        }
        let names = was.map { number in fields.first { $0.number == number }?.name ?? "" }
        self.breaksWire(
            field.nativePosition,
            "`\(field.name)` of \(now.name) moved from \(place(was.firstIndex(of: field.number), in: names)) "
                + "to \(place(index, in: fields.map(\.name))); fields must keep their order in the dqlite encoding")
    }

    /// Reports new fields that released versions would misread in the dqlite encoding.
    mutating func compareNewNativeFields(_ released: Message, _ now: Message) {
        guard released.native != nil, !now.isChoice else { return }
        let old = Set(released.nativeFields.map(\.number))
        let fields = now.nativeFields
        let revision = self.releasedRevision(of: released.name)
        for (index, field) in fields.enumerated() where !old.contains(field.number) {
            guard let place = field.native else { continue }
            let isLast = fields[index...].allSatisfy { !old.contains($0.number) }
            if place.trailing, isLast { continue }
            if let revision, place.since > revision { continue }
            let reason: String
            if let revision {
                reason =
                    "revision \(revision) is already released; add `since: \(revision + 1)` or `trailing: true`"
            } else {
                reason = "released versions lack it; add it at the end with `trailing: true`, or use a new message"
            }
            self.breaksWire(
                field.nativePosition, "`\(field.name)` is new in the dqlite encoding of \(now.name), but \(reason)")
        }
    }

    /// Returns the highest released revision of a message, or `nil` if the message has no revisions. A plain structure
    /// has the revision of the messages that contain it.
    private func releasedRevision(of name: String) -> Int? {
        guard let message = self.release.message(name), let native = message.native else { return nil }
        switch native.frame {
        case .request, .response: return native.revision
        case .raft, .command: return nil
        case .plain:
            let containers = self.release.messages.filter { $0.nativeFields.contains { $0.type == .message(name) } }
            return containers.compactMap { self.releasedRevision(of: $0.name) }.max()
        }
    }
}
