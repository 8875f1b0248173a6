/// Compares the current schema with the released schema.
///
/// Messages and enumerations are matched by name, and fields and values by number.
struct Compatibility {
    /// A difference between the released and the current schema.
    struct Finding: Hashable, Comparable {
        enum Severity: Int {
            /// Released versions would misread or reject messages.
            case breaksWire
            /// Only code that uses the generated types has to change.
            case breaksSource
            /// The definition was removed, and its number is reserved. Messages are not misread, but released versions
            /// may still need what was removed.
            case removal
            /// New since the release.
            case addition
        }

        var severity: Severity
        var position: SourcePosition
        var message: String

        static func < (a: Self, b: Self) -> Bool {
            (a.severity.rawValue, a.position, a.message) < (b.severity.rawValue, b.position, b.message)
        }
    }

    let release: Schema
    let schema: Schema
    private(set) var findings: [Finding] = []

    /// Returns all differences, sorted by severity and position.
    static func findings(release: Schema, schema: Schema) -> [Finding] {
        var compatibility = Compatibility(release: release, schema: schema)
        compatibility.compareEnumerations()
        compatibility.compareMessages()
        return Set(compatibility.findings).sorted()
    }

    private init(release: Schema, schema: Schema) {
        self.release = release
        self.schema = schema
    }

    mutating func breaksWire(_ position: SourcePosition, _ message: String) {
        self.findings.append(Finding(severity: .breaksWire, position: position, message: message))
    }

    mutating func breaksSource(_ position: SourcePosition, _ message: String) {
        self.findings.append(
            Finding(severity: .breaksSource, position: position, message: "\(message); this breaks source only"))
    }

    mutating func removal(_ position: SourcePosition, _ message: String) {
        self.findings.append(
            Finding(
                severity: .removal, position: position,
                message: "\(message) was removed and reserved; check that no released version needs it"))
    }

    mutating func addition(_ position: SourcePosition, _ message: String) {
        self.findings.append(Finding(severity: .addition, position: position, message: message))
    }

    mutating func compareOptions(
        _ released: [String: String], _ now: [String: String], of name: String, at position: SourcePosition
    ) {
        for option in Set(released.keys).union(now.keys) where released[option] != now[option] {
            self.breaksWire(
                position,
                "the option \(option) of \(name) changed from \(released[option] ?? "none") to \(now[option] ?? "none")"
            )
        }
    }

    /// Other languages import a type by its file.
    private mutating func compareFiles(_ released: String, _ now: String, of name: String, at position: SourcePosition)
    {
        if released != now { self.breaksSource(position, "\(name) moved from \(released) to \(now)") }
    }

    // MARK: Enumerations

    private mutating func compareEnumerations() {
        for released in self.release.enumerations {
            guard let now = self.schema.enumeration(released.name) else {
                if !self.isRetired(.enumeration(released.name)) {
                    self.breaksWire(released.position, "\(released.name) was removed, but released versions use it")
                }
                continue
            }
            self.compareFiles(released.file, now.file, of: now.name, at: now.position)
            self.compare(released, now)
        }
        for now in self.schema.enumerations where self.release.enumeration(now.name) == nil {
            self.addition(now.position, "\(now.name) is new")
        }
    }

    private mutating func compare(_ released: Enumeration, _ now: Enumeration) {
        for value in released.cases {
            if let moved = now.cases.first(where: { $0.name == value.name }), moved.number != value.number {
                self.breaksWire(
                    moved.position,
                    "\(value.name) of \(now.name) changed from \(value.number) to \(moved.number); "
                        + "a value must keep its number")
            }
            guard let same = now.cases.first(where: { $0.number == value.number }) else {
                let isReserved = now.reservedNumbers.contains { $0.contains(value.number) }
                if now.cases.contains(where: { $0.name == value.name }) { continue }
                let removed = "value \(value.number) of \(now.name), \(value.name),"
                if isReserved {
                    self.removal(now.position, removed)
                } else {
                    self.breaksWire(now.position, "\(removed) was removed; add `reserved \(value.number)`")
                }
                continue
            }
            if same.name != value.name {
                if released.cases.contains(where: { $0.name == same.name })
                    || now.cases.contains(where: { $0.name == value.name })
                {
                    self.breaksWire(
                        same.position,
                        "value \(value.number) of \(now.name) changed from \(value.name) to \(same.name); "
                            + "a number must not be reused")
                } else {
                    self.breaksSource(
                        same.position,
                        "value \(value.number) of \(now.name) was renamed from \(value.name) to \(same.name)")
                }
            }
        }
        for value in now.cases where !released.cases.contains(where: { $0.number == value.number }) {
            self.addition(value.position, "\(value.name) of \(now.name) is new")
        }
        self.compareReserved(
            of: now.name, at: now.position, released: (released.reservedNumbers, released.reservedNames),
            now: (now.reservedNumbers, now.reservedNames),
            used: Dictionary(now.cases.map { ($0.number, $0.position) }) { first, _ in first })
    }

    // MARK: Messages

    private mutating func compareMessages() {
        for released in self.release.messages {
            guard let now = self.schema.message(released.name) else {
                self.reportRemoved(released)
                continue
            }
            self.compareFiles(released.file, now.file, of: now.name, at: now.position)
            self.compareOptions(released.fixedOptions, now.fixedOptions, of: now.name, at: now.nativePosition)
            self.compareFrames(released, now)
            self.compareResponses(released, now)
            self.compareFields(released, now)
            self.compareNativeOrder(released, now)
            self.compareInitializers(released, now)
            self.compareNewNativeFields(released, now)
            self.compareReserved(
                of: now.name, at: now.position, released: (released.reservedNumbers, released.reservedNames),
                now: (now.reservedNumbers, now.reservedNames),
                used: Dictionary(now.fields.map { ($0.number, $0.numberPosition) }) { first, _ in first })
        }
        for now in self.schema.messages where self.release.message(now.name) == nil {
            let number = now.native?.frame ?? .plain == .plain ? "" : ", \(self.frame(of: now)),"
            self.addition(now.position, "\(now.name)\(number) is new")
            self.checkNumberIsFree(of: now)
        }
    }

    /// Reports a message that the schema no longer contains.
    ///
    /// A request or response can be removed if its field number in the envelope is reserved, so that no other message
    /// uses the number. A message that is part of other messages can be removed together with all fields that contain
    /// it. Other messages, such as messages between nodes and log commands, cannot be removed.
    private mutating func reportRemoved(_ released: Message) {
        let envelope: (name: String, number: Int)? =
            switch released.native?.frame {
            case .request(let number) where released.native?.legacy == false: ("Request", number + 20)
            case .response(let number) where released.native?.legacy == false: ("Response", number + 20)
            default: nil
            }
        if let envelope {
            let reserved = self.schema.message(envelope.name)?.reservedNumbers ?? []
            if reserved.contains(where: { $0.contains(envelope.number) }) {
                self.removal(released.position, "\(released.name) (\(self.frame(of: released)))")
                return
            }
            self.breaksWire(
                released.position,
                "\(released.name) (\(self.frame(of: released))) was removed; "
                    + "add `reserved \(envelope.number)` to \(envelope.name)")
        } else if released.native?.frame == .plain || released.native == nil {
            if self.isRetired(.message(released.name)) { return }
            self.breaksWire(released.position, "\(released.name) was removed, but released versions use it")
        } else {
            self.breaksWire(
                released.position,
                "\(released.name) (\(self.frame(of: released))) was removed, but released versions send it")
        }
    }

    /// Returns `true` if the released schema has fields of a removed type, and all of these fields were removed too.
    private func isRetired(_ type: FieldType) -> Bool {
        var isUsed = false
        for message in self.release.messages {
            for field in message.fields where field.type == type {
                isUsed = true
                guard let now = self.schema.message(message.name) else { continue }
                if now.fields.contains(where: { $0.number == field.number }) { return false }
            }
        }
        return isUsed
    }

    private mutating func compareFrames(_ released: Message, _ now: Message) {
        guard let was = released.native else {
            // The message is new in the dqlite encoding, so released versions misread it only if its number was in use.
            if now.native?.frame ?? .plain != .plain { self.checkNumberIsFree(of: now) }
            return
        }
        guard let native = now.native else {
            self.breaksWire(
                now.position,
                "\(now.name) (\(self.frame(of: released))) was removed from the dqlite encoding")
            return
        }
        let position = now.nativePosition
        func compare(_ what: String, _ old: String, _ new: String) {
            if old != new {
                self.breaksWire(position, "\(what) of \(now.name) changed from \(old) to \(new)")
            }
        }
        if was.frame != native.frame || was.legacy != native.legacy {
            self.breaksWire(
                position, "\(now.name) changed from \(self.frame(of: released)) to \(self.frame(of: now))")
            self.checkNumberIsFree(of: now)
        }
        if native.revision < was.revision {
            compare("the revision", "\(was.revision)", "\(native.revision)")
        } else if native.revision > was.revision {
            self.addition(position, "revision \(native.revision) of \(now.name) is new")
        }
        compare("revision_by_request", "\(was.revisionByRequest)", "\(native.revisionByRequest)")
        compare("padded", "\(was.padded)", "\(native.padded)")
        compare("slack", "\(was.slack)", "\(native.slack)")
    }

    private mutating func compareResponses(_ released: Message, _ now: Message) {
        let was = released.response
        guard was != now.response else { return }
        self.breaksWire(
            now.nativePosition,
            "the response of \(now.name) changed from \(was ?? "none") to \(now.response ?? "none")")
    }

    /// Reports an error if the released schema uses the number of `now` for another message.
    private mutating func checkNumberIsFree(of now: Message) {
        guard let native = now.native, native.frame != .plain else { return }
        let owner = self.release.messages.first { released in
            released.native?.frame == native.frame && released.native?.legacy == native.legacy
        }
        guard let owner, owner.name != now.name else { return }
        self.breaksWire(
            now.nativePosition,
            "\(self.frame(of: now)) changed from \(owner.name) to \(now.name); a number must not be reused")
    }

    private func frame(of message: Message) -> String {
        guard let native = message.native else { return "not in the dqlite encoding" }
        let number =
            switch native.frame {
            case .request(let number): "request \(number)"
            case .response(let number): "response \(number)"
            case .raft(let number): "raft message \(number)"
            case .command(let number): "command \(number)"
            case .plain: "a plain structure"
            }
        return native.legacy ? "\(number), legacy" : number
    }

    // MARK: Reserved

    private mutating func compareReserved(
        of name: String, at position: SourcePosition, released: ([ClosedRange<Int>], [String]),
        now: ([ClosedRange<Int>], [String]), used: [Int: SourcePosition]
    ) {
        for range in released.0 {
            let numbers = range.count == 1 ? "\(range.lowerBound)" : "\(range.lowerBound) to \(range.upperBound)"
            if let (number, position) = used.filter({ range.contains($0.key) }).min(by: { $0.key < $1.key }) {
                self.breaksWire(position, "number \(number) of \(name) is reserved and must not be used")
            } else if !self.covers(now.0, range) {
                self.breaksWire(position, "\(name) must keep `reserved \(numbers)`")
            }
        }
        for reserved in released.1 where !now.1.contains(reserved) {
            self.breaksWire(position, "\(name) must keep `reserved \"\(reserved)\"`")
        }
    }

    private func covers(_ ranges: [ClosedRange<Int>], _ range: ClosedRange<Int>) -> Bool {
        var next = range.lowerBound
        for candidate in ranges.sorted(by: { $0.lowerBound < $1.lowerBound }) where candidate.contains(next) {
            next = candidate.upperBound + 1
        }
        return next > range.upperBound
    }
}
