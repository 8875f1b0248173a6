/// Writes the functions that change the rows of a `-- record:`. Those that find a row are ordinary ones.
struct RecordCode {
    private typealias Field = RecordOperations.Field

    let record: RecordOperations
    let settings: Configuration

    private var subject: String { "`\(self.record.table.name)`" }

    /// The names of the types that the functions need.
    var typeNames: [String] { self.record.fields.flatMap(\.type.identifiers) }

    func write(_ file: inout SwiftFile, inBatch: Bool) {
        self.writeInsert(&file, inBatch: inBatch)
        // A batch cannot run a closure between its statements.
        if !inBatch { self.writeUpdate(&file) }
        self.writeUpsert(&file, inBatch: inBatch)
        self.writeDelete(&file, inBatch: inBatch)
    }

    /// Returns a name that no argument of the insert has.
    private func free(_ name: String) -> String {
        SwiftName.unique(name) { name in self.record.fields.contains { $0.property.name == name } }
    }

    private var place: String { "file: \(self.free("callFile")), line: \(self.free("callLine"))" }
    private var options: String { "options: \(self.free("callOptions")), \(self.place)" }

    private func writeFunction(
        _ name: String, _ parameters: [String], result: String?, _ documentation: [String], inBatch: Bool,
        closure: String? = nil, _ file: inout SwiftFile, body: (inout SwiftFile) -> Void
    ) {
        file.line()
        file.documentation(documentation)
        if inBatch || result != nil { file.line("@discardableResult") }
        // The closure may use the state of the caller's actor.
        let modifier = inBatch ? "mutating " : closure == nil ? "" : "nonisolated(nonsending) "
        file.line("\(self.settings.access)\(modifier)func \(name)(")
        file.indented { file in
            file.wrapped(parameters, hasTrailingComma: true)
            if !inBatch { file.line("options \(self.free("callOptions")): DqliteCallOptions = .defaults,") }
            let place = "file \(self.free("callFile")): String = #fileID, line \(self.free("callLine")): Int = #line"
            file.line(place + (closure == nil ? "" : ","))
            if let closure { file.line(closure) }
        }
        let tail =
            inBatch
            ? " -> DqliteBatchStatement<\(result ?? "()")>" : " async throws" + (result.map { " -> " + $0 } ?? "")
        file.block(")" + tail) { file in
            let record = self.record
            file.list(
                "let \(self.free("table")) = DqliteTable<\(record.type)>(",
                [
                    SwiftFile.quoted(record.name), "columns: " + SwiftFile.quoted(record.columns),
                    "key: " + SwiftFile.quoted(record.key.condition()),
                ] + (record.overridesConflicts ? ["overridesConflicts: true"] : []), ")")
            body(&file)
        }
    }

    /// Returns the expression that binds a value.
    private func bound(_ value: String, _ field: Field, isOptional: Bool) -> String {
        var type = field.type
        type.isOptional = isOptional
        return type.wrapping(value)
    }

    private func property(_ field: Field, of record: String) -> String {
        self.bound(
            "\(record).\(SwiftName.escaped(field.property.name))", field, isOptional: field.property.type.isOptional)
    }

    private var keyFields: [Field] {
        self.record.key.columns.compactMap { column in self.record.fields.first { $0.column.name == column.name } }
    }

    private func writeKey(_ key: String, _ file: inout SwiftFile, value: (Field) -> String) {
        file.line("var \(key) = DqliteBindings()")
        for field in self.keyFields { file.line("\(key).append(\(value(field)))") }
    }

    // MARK: Operations

    private func allowsNull(_ field: Field) -> Bool {
        !field.column.isNotNull && !self.record.key.contains(field.column)
    }

    private func writeInsert(_ file: inout SwiftFile, inBatch: Bool) {
        let record = self.record
        let parameters = record.fields.map { field in
            let type =
                switch (record.canOmit(field), self.allowsNull(field)) {
                case (false, false): field.type.name
                case (true, true): "DqliteOrDefault<\(field.type.name)> = .some(nil)"
                default: "\(field.type.name)? = nil"
                }
            return "\(SwiftName.escaped(field.property.name)): \(type)"
        }
        let documentation = [
            "Inserts a row into \(self.subject), and returns it as it is stored.", "",
            "An omitted argument gives its column the default. `nil` gives NULL if the column allows that.",
        ]
        let (table, values) = (self.free("table"), self.free("values"))
        self.writeFunction(record.nameOfInsert, parameters, result: record.type, documentation, inBatch: inBatch, &file)
        {
            file in
            file.line("var \(values) = DqliteAssignments()")
            for field in record.fields {
                let (name, allowsNull) = (SwiftName.escaped(field.property.name), self.allowsNull(field))
                let value = self.bound(name, field, isOptional: allowsNull)
                let set = "\(values).set(\(SwiftFile.quoted(field.sql)), to: \(value))"
                let given = allowsNull ? " = DqliteAssignments.given(\(name))" : ""
                file.line(record.canOmit(field) ? "if let \(name)\(given) { \(set) }" : set)
            }
            guard record.insertRunsTriggers else {
                let query = "\(table).insert(\(values))"
                return file.line(
                    inBatch
                        ? "return self.add(\(query), \(self.place)).map { try $0.record() }"
                        : "return try await self.record(\(query), \(self.options))")
            }
            let (key, row, batch) = (self.free("key"), self.free("row"), self.free("batch"))
            if let rowID = record.rowID {
                file.line("let \(row) = DqliteQuery(unsafeSQL: \"\(rowID) = last_insert_rowid()\")")
            } else {
                self.writeKey(key, &file) { self.bound(SwiftName.escaped($0.property.name), $0, isOptional: false) }
                file.line(
                    "let \(row) = DqliteQuery(unsafeSQL: \(SwiftFile.quoted(record.key.condition())), bindings: \(key))"
                )
            }
            let insert = "\(table).insert(\(values), finding: \(row), in: &\(inBatch ? "self" : batch), \(self.place))"
            guard !inBatch else { return file.line("return " + insert) }
            file.line("var \(batch) = DqliteBatch()")
            file.line("let \(self.free("statement")) = \(insert)")
            file.line("return try await self.execute(\(batch), \(self.options))[\(self.free("statement"))]")
        }
    }

    private func writeUpdate(_ file: inout SwiftFile) {
        let record = self.record
        let documentation = [
            "Reads the current row, lets `change` change it, and writes the differences, in one transaction.",
            "", "Only the key of `record` counts, so this keeps what others have written since it was read.", "",
            "- Returns: The row as it is stored.",
            "- Throws: `DqliteError` with the code `noRow` if the row is missing.",
        ]
        self.writeFunction(
            "update", ["_ record: \(record.type)"], result: record.type, documentation, inBatch: false,
            closure: "_ change: (inout \(record.type)) throws -> Void", &file
        ) { file in
            file.line("return try await \(self.free("table")).update(")
            file.indented {
                $0.line("record, in: self, runsTriggers: \(record.updateRunsTriggers), \(self.options), change")
            }
            file.line(") { record in")
            file.indented { file in
                self.writeKey("key", &file) { self.property($0, of: "record") }
                file.line("return key")
            }
            file.line("} differences: { old, new in")
            file.indented { file in
                file.line("var values = DqliteAssignments()")
                for field in record.fields {
                    let (old, new) = (self.property(field, of: "old"), self.property(field, of: "new"))
                    file.line("values.set(\(SwiftFile.quoted(field.sql)), from: \(old), to: \(new))")
                }
                file.line("return values")
            }
            file.line("}")
        }
    }

    private func writeUpsert(_ file: inout SwiftFile, inBatch: Bool) {
        let documentation = [
            "Inserts a record into \(self.subject), or overwrites the row with its primary key.", "",
            "A conflict with another unique key is an error.",
        ]
        self.writeFunction(
            "upsert", ["_ record: \(self.record.type)"], result: nil, documentation, inBatch: inBatch, &file
        ) {
            file in
            let table = self.free("table")
            file.line("var values = DqliteBindings()")
            for field in self.record.fields {
                file.line("values.append(\(self.property(field, of: "record")))")
                guard self.record.key.contains(field.column) else { continue }
                file.line("\(table).checkKey(\(SwiftFile.quoted(field.sql)), endOf: &values)")
            }
            file.call("let query = \(table).write(", "values, sql: ", self.record.upsert, ")")
            file.line(
                inBatch
                    ? "return self.add(query, \(self.place)).map { _ in () }"
                    : "_ = try await self.execute(query, \(self.options))")
        }
    }

    private func writeDelete(_ file: inout SwiftFile, inBatch: Bool) {
        let code = inBatch ? "unexpectedChanges" : "noRow"
        let documentation = ["Deletes the row of a record. If it is missing, the error has the code `\(code)`."]
        self.writeFunction(
            "delete", ["_ record: \(self.record.type)"], result: nil, documentation, inBatch: inBatch, &file
        ) {
            file in
            let table = self.free("table")
            self.writeKey("key", &file) { self.property($0, of: "record") }
            file.call("let query = \(table).write(", "key, sql: ", self.record.delete, ")")
            file.line(
                inBatch
                    ? "return self.add(query, requiringChanges: 1, \(self.place)).map { _ in () }"
                    : "try await \(table).delete(query, in: self, \(self.options))")
        }
    }
}
