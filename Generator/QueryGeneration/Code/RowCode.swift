/// Writes the struct for the rows of a statement or a table.
///
/// The generator cannot know whether a type of the application is `Codable` or `Hashable`. A struct with such types is
/// therefore generic over them, with conditional conformances, and the row is an alias.
struct RowCode {
    private let name: String
    /// The statement or the table, for the documentation.
    private let subject: String
    private var isTable = false
    private let settings: Configuration
    private var columns: [QueryFunction.Column]
    /// The types of the application that the struct is generic over.
    private var arguments: [ValueType] = []

    private var access: String { self.settings.access }

    /// Types that make a row declare `Codable` and `Hashable` itself.
    private static let basic: Set<String> = [
        "Bool", "Data", "Date", "DqliteValue", "Double", "Int", "String", "UUID", "[UInt8]",
    ]
    /// Further types that are known to be `Codable` and `Hashable`. A row with them gets the conformances through a
    /// protocol, which allows the application to declare them too.
    private static let known: Set<String> = [
        "Decimal", "DqliteDay", "DqliteMoney", "Float", "URL", "Int8", "Int16", "Int32", "Int64", "UInt", "UInt8",
        "UInt16", "UInt32",
        "UInt64",
    ]

    /// Returns `nil` if the function needs no struct of its own.
    init?(_ function: QueryFunction, _ settings: Configuration) {
        guard let name = function.rowType, !function.sharesRowType else { return nil }
        self.init(name, subject: "`\(function.name)`", function.columns, settings)
    }

    init(_ name: String, of table: Schema.Table, _ columns: [QueryFunction.Column], _ settings: Configuration) {
        self.init(name, subject: "the \(table.isView ? "view" : "table") `\(table.name)`", columns, settings)
        self.isTable = true
    }

    private init(_ name: String, subject: String, _ columns: [QueryFunction.Column], _ settings: Configuration) {
        self.name = name
        self.subject = subject
        self.settings = settings
        self.columns = columns
        for index in self.columns.indices where !self.isKnown(self.columns[index].type) {
            var type = columns[index].table ?? columns[index].type
            type.isOptional = false
            if !self.arguments.contains(type) { self.arguments.append(type) }
            let parameter = "Value\(self.arguments.prefix { $0 != type }.count + 1)"
            if columns[index].table == nil { self.columns[index].type.name = parameter }
            for other in columns.indices where columns[other].group == columns[index].group {
                self.columns[other].table?.name = parameter
            }
        }
    }

    private func isBasic(_ type: String) -> Bool {
        Self.basic.contains(type) || self.settings.columns.contains { $0.kind == .enum && $0.type.name == type }
    }

    private func isKnown(_ type: ValueType) -> Bool {
        type.identifiers.allSatisfy { self.isBasic($0) || Self.known.contains($0) }
    }

    private var isCodable: Bool { !self.columns.contains { $0.type.name == "DqliteValue" } }

    private var conformances: String {
        guard self.arguments.isEmpty, self.columns.allSatisfy({ self.isKnown($0.type) }) else { return "DqliteRecord" }
        guard self.columns.allSatisfy({ self.isBasic($0.type.name) }) else {
            return self.isCodable ? "DqliteCodableRecord" : "DqliteHashableRecord"
        }
        return "DqliteRecord\(self.isCodable ? ", Codable" : ""), Hashable"
    }

    /// The names of the properties for `sqlc.embed` that need a struct of their own.
    private var groups: [String] {
        self.columns.filter { $0.table == nil }.compactMap(\.group).reduce(into: []) {
            if $0.last != $1 { $0.append($1) }
        }
    }

    private static func type(ofGroup group: String) -> String { SwiftName.type(group) + "Columns" }

    func write(_ file: inout SwiftFile) {
        file.line()
        file.documentation(["A row of \(self.subject)."])
        defer { self.writeIdentifiable(&file) }
        guard !self.arguments.isEmpty else { return self.writeStruct(self.name, group: nil, &file) }
        let generic = self.name + "Of"
        let names = self.arguments.indices.map { "Value\($0 + 1)" }
        file.line(
            "\(self.access)typealias \(self.name) = \(generic)<\(self.arguments.map(\.name).joined(separator: ", "))>")
        file.line()
        file.documentation(["The struct of ``\(self.name)``, which is `Codable` and `Hashable` if its properties are."])
        let parameters = zip(names, self.arguments).map { name, type in
            if self.columns.contains(where: { $0.table?.name == name }) { return "\(name): DqliteRecord" }
            return "\(name): \(type.form == .json ? "Codable & Sendable" : "DqliteDecodable")"
        }
        self.writeStruct("\(generic)<\(parameters.joined(separator: ", "))>", group: nil, &file)
        file.line()
        for type in self.groups.map({ "\(generic).\(Self.type(ofGroup: $0))" }) + [generic] {
            for conformance in (self.isCodable ? ["Decodable", "Encodable"] : []) + ["Equatable", "Hashable"] {
                let conditions = names.map { "\($0): \(conformance)" }.joined(separator: ", ")
                file.line("nonisolated extension \(type): \(conformance) where \(conditions) {}")
            }
        }
    }

    private func writeIdentifiable(_ file: inout SwiftFile) {
        guard self.isTable, let id = self.columns.first(where: { $0.name == "id" }) else { return }
        let condition: String = self.isKnown(id.type) ? "" : " where \(id.type.name): Hashable"
        if self.arguments.isEmpty { file.line() }
        file.line(
            "nonisolated extension \(self.name)\(self.arguments.isEmpty ? "" : "Of"): Identifiable\(condition) {}")
    }

    private func writeStruct(_ head: String, group: String?, _ file: inout SwiftFile) {
        var properties: [(name: String, type: String, value: String)] = []
        for column in self.columns where group == nil || column.group == group {
            if group == nil, let inner = column.group {
                let (name, type) = (SwiftName.escaped(inner), column.table?.name ?? Self.type(ofGroup: inner))
                guard properties.last?.name != name else { continue }
                let count: Int = self.columns.count { $0.group == inner }
                if column.isChild {
                    properties.append((name, "[\(type)]", "row.skipNulls(\(count)) ? [] : [\(type)(from: &row)]"))
                    continue
                }
                let check: String = column.table?.isOptional == true ? "row.skipNulls(\(count)) ? nil : " : ""
                properties.append((name, column.table?.spelled ?? type, "\(check)\(type)(from: &row)"))
            } else {
                let value = column.type.wrapper.map { column.type.unwrapping("row.decode(\($0).self)") }
                properties.append((SwiftName.escaped(column.name), column.type.spelled, value ?? "row.decode()"))
            }
        }
        file.block("\(self.access)nonisolated struct \(head): \(self.conformances)") { file in
            for inner in group == nil ? self.groups : [] {
                self.writeStruct(Self.type(ofGroup: inner), group: inner, &file)
                file.line()
            }
            for property in properties { file.line("\(self.access)var \(property.name): \(property.type)") }
            file.line()
            file.list("\(self.access)init(", properties.map { "\($0.name): \($0.type)" }, ") {")
            file.indented { file in for property in properties { file.line("self.\(property.name) = \(property.name)") }
            }
            file.line("}")
            file.line()
            file.block("\(self.access)init(from row: inout DqliteRowDecoder) throws(DqliteDecodingError)") { file in
                for property in properties { file.line("self.\(property.name) = try \(property.value)") }
            }
            let own: [QueryFunction.Column] = self.columns.filter { group == nil || $0.group == group }
            file.line()
            file.list(
                "\(self.access)static var dqliteColumnNames: [String] { [", own.map { SwiftFile.quoted($0.sqlName) },
                "] }")
        }
    }
}
