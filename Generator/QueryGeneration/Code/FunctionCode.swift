internal import DqliteSQL

/// Writes the Swift function for a statement.
struct FunctionCode {
    let function: QueryFunction
    let settings: Configuration

    private var parameters: [QueryFunction.Parameter] { self.function.parameters.sorted { $0.position < $1.position } }
    private var rowParameters: [QueryFunction.Parameter] { self.parameters.filter { $0.kind == .row } }

    /// Returns a name that no parameter has.
    func free(_ name: String) -> String {
        var name = name
        while self.function.parameters.contains(where: { $0.name == name }) || name == self.function.record?.label {
            name += "_"
        }
        return name
    }

    /// The declarations of the statement's parameters.
    var signature: [String] {
        var values = self.parameters.filter { $0.kind != .row && !$0.isFromRecord }.map { parameter in
            let type = parameter.type.spelled
            let list: String = parameter.isOptionalList ? "[\(type)]?" : "[\(type)]"
            return "\(SwiftName.escaped(parameter.name)): \(parameter.kind == .list ? list : type)"
        }
        if let record = self.function.record, !record.isArray {
            values.insert("\(SwiftName.escaped(record.label)): \(record.type)", at: 0)
        }
        return self.rowParameters.isEmpty ? values : ["_ \(self.free("rows")): [\(self.rowTuple)]"] + values
    }

    func write(_ file: inout SwiftFile) {
        file.documentation(self.function.documentation)
        // The result of `:many` must be used, because only reading it reports a failure after the first rows.
        if !self.function.isReadOnly, self.function.command != .many, self.function.command != .exec {
            file.line("@discardableResult")
        }
        let (options, source, line) = (self.free("callOptions"), self.free("callFile"), self.free("callLine"))
        let result = self.result
        file.line("\(self.settings.access)func \(SwiftName.escaped(self.function.name))(")
        file.indented { file in
            if !self.signature.isEmpty { file.wrapped(self.signature, hasTrailingComma: true) }
            file.line("options \(options): DqliteCallOptions = .defaults,")
            file.line("file \(source): String = #fileID, line \(line): Int = #line")
        }
        // The error has no type, because Swift 6.3 crashes on several ordinary ways to catch a typed one.
        file.block(") async throws\(result.isEmpty ? "" : " -> " + result)") { file in
            let query = self.free("query")
            self.writeQuery(query, &file)
            self.writeCall(query, "options: \(options), file: \(source), line: \(line)", &file)
        }
    }

    /// The type of the values for an inserted row.
    private var rowTuple: String {
        if let record = self.function.record, record.isArray { return record.type }
        let parameters = self.rowParameters
        if parameters.count == 1 { return parameters[0].type.spelled }
        return "(" + parameters.map { "\(SwiftName.escaped($0.name)): \($0.type.spelled)" }.joined(separator: ", ")
            + ")"
    }

    /// The type of an element of the result.
    var element: String { self.function.rowType ?? self.function.columns[0].type.spelled }

    var result: String {
        switch self.function.command {
        case .one: self.element
        case .optional: self.element + "?"
        case .many where self.function.grouping != nil: "[\(self.element)]"
        case .many: "DqliteDecodedRowSequence<\(self.element)>"
        case .exec: ""
        case .execrows, .lastid: "Int"
        case .execresult: "DqliteExecuteResult"
        }
    }

    /// The name of the method that decodes the rows.
    var method: String {
        let (command, kind) = (self.function.command, self.function.rowType == nil ? "value" : "record")
        return command == .one ? kind : command == .many ? kind + "s" : "optional" + SwiftName.type(kind)
    }

    private func writeCall(_ query: String, _ options: String, _ file: inout SwiftFile) {
        let command = self.function.command
        let execute = "try await self.execute(\(query), \(options))"
        switch command {
        case .exec: file.line("_ = \(execute)")
        case .execrows: file.line("return Int(\(execute).changes)")
        case .execresult: file.line("return \(execute)")
        case .lastid where self.function.columns.isEmpty:
            let result = self.free("result")
            file.line("let \(result) = \(execute)")
            file.line("return \(result).changes == 0 ? 0 : Int(\(result).lastInsertRowID)")
        case .lastid:
            file.line("return try await self.values(\(query), as: Int.self, \(options))")
            file.indented { $0.line(".collect().last ?? 0") }
        case .one, .optional, .many:
            guard self.function.grouping == nil else {
                return file.line(
                    "return try await \(self.free("grouping")).\(self.method)(\(query), in: self, \(options))")
            }
            let (method, type) = (self.method, self.function.columns[0].type)
            guard self.function.rowType == nil, let wrapper = type.wrapper else {
                return file.line("return try await self.\(method)(\(query), \(options))")
            }
            let value = self.free("stored")
            file.line("let \(value) = try await self.\(method)(")
            file.indented { $0.line("\(query), as: \(wrapper).self, \(options))") }
            let convert = "\(value).\(command == .many ? "converted" : "map") { \(type.unwrapping("$0")) }"
            file.line("return \(command == .one ? type.unwrapping(value) : convert)")
        }
    }

    func writeQuery(_ query: String, _ file: inout SwiftFile) {
        for parameter in self.parameters where parameter.isFromRecord && parameter.kind == .value {
            let (name, record) = (
                SwiftName.escaped(parameter.name), SwiftName.escaped(self.function.record?.label ?? "")
            )
            file.line("let \(name): \(parameter.type.spelled) = \(record).\(name)")
        }
        if self.function.parts.isEmpty { self.write(self.function.pieces, isFirst: true, query, &file) }
        self.writeParts(query, &file)
        if !self.function.parameters.isEmpty { file.line("\(query).sendsSQLUnchanged = true") }
        switch self.function.splitting {
        case .allowed, .checkingEachPart: file.line("\(query).finishRows()")
        case .deferringKeys: file.line("\(query).finishRows(deferringKeys: true)")
        case .refused(let reason):
            file.line("\(query).refuseSplitting(")
            file.indented { $0.line("because: \(SwiftFile.quoted(reason)))") }
            if self.function.splitting == .keepsRows { file.line("\(query).undoesRowsOnFailure = true") }
        case nil: break
        }
        guard let row = self.function.rowType else { return }
        file.list("\(query).columnOrder = [", self.function.columnOrder.map(\.description), "]")
        self.function.grouping?.write(self.free("grouping"), of: row, &file)
    }

    /// - Parameter isFirst: Whether the pieces begin the statement.
    func write(_ pieces: [QueryFunction.Piece], isFirst: Bool, _ query: String, _ file: inout SwiftFile) {
        let keyword = self.function.parameters.isEmpty && self.function.rowType == nil ? "let" : "var"
        for (index, piece) in pieces.enumerated() {
            switch piece {
            case .text(let text, let parameters):
                if isFirst, index == 0 {
                    file.call(
                        "\(keyword) \(query) = DqliteQuery(", "unsafeSQL: ", text,
                        ", isReadOnly: \(self.function.isReadOnly))")
                } else {
                    file.line("\(query).sql += \(SwiftFile.quoted(text))")
                }
                for index in parameters {
                    file.line("\(query).bindings.append(\(self.argument(index) { SwiftName.escaped($0.name) }))")
                }
            case .list(let index):
                let parameter = self.function.parameters[index]
                let conversion =
                    parameter.type.parameterWrapper == nil ? "" : ".map { \(parameter.type.wrapping("$0")) }"
                file.line("\(query).append(list: \(SwiftName.escaped(parameter.name))\(conversion))")
            case .rows(let group, let parameters, let ifEmpty):
                let arguments = "\(SwiftFile.quoted(group)), ifEmpty: \(SwiftFile.quoted(ifEmpty))"
                let label = self.function.splitting?.isRefused == false ? "manyRows" : "rows"
                file.line("\(query).append(\(label): \(self.free("rows")), \(arguments)) { bindings, row in")
                file.indented { file in
                    for index in parameters {
                        let value = self.argument(index) {
                            self.rowParameters.count == 1 && !$0.isFromRecord
                                ? "row" : "row." + SwiftName.escaped($0.name)
                        }
                        file.line("bindings.append(\(value))")
                    }
                }
                file.line("}")
            }
        }
    }

    /// Returns the argument of `append` for a parameter, or for one of ``QueryFunction/otherForms``.
    private func argument(_ index: Int, _ name: (QueryFunction.Parameter) -> String) -> String {
        let parameters = self.function.parameters
        guard index >= parameters.count else { return parameters[index].type.wrapping(name(parameters[index])) }
        let (source, form) = self.function.otherForms[index - parameters.count]
        let (parameter, short) = (parameters[source], "DqliteStored<DqliteForm.ShortDecimal>")
        let value = name(parameter)
        let elements: String = value + (parameter.type.isOptional ? " ?? []" : "")
        return switch form {
        case .storedElements where parameter.type.identifiers.contains("Decimal"):
            "list: (\(elements)).map(DqliteStored<DqliteForm.DecimalAsText>.init(_:))"
        case .storedElements: "list: " + elements
        case .exactNumber where parameter.kind == .list: "list: \(value).map(\(short).init(_:))"
        case .exactNumber: parameter.type.isOptional ? "\(value).map(\(short).init(_:))" : "\(short)(\(value))"
        case .json, .number, .stored: "DqliteJSON(\(value))"
        }
    }
}
