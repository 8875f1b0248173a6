/// Generates Swift code from the SQL files of a module.
package struct QueryGeneration: Sendable {
    /// A generated file.
    package struct File: Hashable, Sendable {
        package var name: String
        package var text: String
    }

    /// The generated files. This is empty if there are errors.
    package private(set) var files: [File] = []
    /// The errors and warnings, in the order in which they were found.
    package var diagnostics: [Diagnostic] { self.log.list }
    package var hasErrors: Bool { self.log.hasErrors }
    var hasMistakes: Bool { self.log.hasMistakes }
    private var log = Diagnostics()
    /// The migrations in the generated code.
    private(set) var migrations: [MigrationRunner.Migration] = []
    /// What ``ReleaseCheck`` compares besides the migrations.
    private(set) var statements: [QueryFunction] = []
    private(set) var columns: [Schema.Column] = []
    var findingKeys: [String] { self.log.keys }
    let configuration: SourceFile?

    /// Returns the name of the file that is generated from a query file or from the migrations.
    package static func outputName(_ source: String) -> String { source + ".sql.swift" }

    /// - Parameters:
    ///   - migrations: The files that create the schema, in any order.
    ///   - queries: The files with named statements.
    ///   - configuration: The file `queries.conf`, if there is one.
    package init(migrations: [SourceFile], queries: [SourceFile], configuration: SourceFile? = nil) {
        self.init(
            migrations: migrations, journal: nil, queries: queries, configuration: configuration, unread: [])
    }

    /// - Parameters:
    ///   - journal: Drizzle's list of the migrations, if there is one.
    ///   - unread: The other files of the folder.
    init(
        migrations: [SourceFile], journal: SourceFile?, queries: [SourceFile], configuration: SourceFile?,
        unread: [FolderListing.Unread]
    ) {
        self.configuration = configuration
        for file in queries { file.checkEncoding(&self.log) }
        configuration?.checkEncoding(&self.log)
        guard !self.log.hasMistakes else { return }
        let settings = Configuration(configuration, &self.log)
        self.log.acceptedLines = settings.accepted
        for (path, reason, isMigration) in unread {
            let file = SourceFile(path: path, bytes: [])
            if isMigration {
                self.log.finding(file, 0, reason, key: file.name + " skipped")
            } else {
                self.log.warning(file, 0, reason)
            }
        }
        let order = MigrationOrder(migrations, journal: journal, &self.log)
        guard !self.log.hasMistakes else { return }
        // Without the schema, each statement would fail.
        guard let runner = self.migrate(order.files, settings, computingRows: true) else { return }
        let database = runner.database
        self.migrations = runner.migrations
        let declarations = DeclarationCode(settings, database)
        // This replaces functions that migrations may call.
        FunctionCall.declareVariadic(in: database)
        do throws(SQLError) {
            var schema = try Schema(database, types: TypeMap(settings.types))
            schema.functions = settings.functions.map(\.function)
            let enums = try schema.apply(settings, database, &self.log)
            schema.checkGeneratedAmounts(settings, database, &self.log)
            schema.checkCalls(settings, database, &self.log)
            schema.failures.report(in: settings, &self.log)
            guard !self.log.hasMistakes else { return }
            self.columns = schema.columns
            let analyzer = try QueryAnalyzer(database: database, schema: schema, settings)
            var tables = TableRows(settings, analyzer, &self.log)
            self.generate(queries, settings, analyzer, &tables)
            var file = SwiftFile(source: "Migrations", settings, types: tables.typeNames)
            MigrationCode(
                migrations: runner.migrations, schema: schema, enums: enums, declarations: declarations.expressions,
                access: settings.access
            ).write(&file)
            for row in tables.code { row.write(&file) }
            self.files.append(File(name: Self.outputName("Migrations"), text: file.text))
        } catch {
            self.log.error(migrations.last ?? SourceFile(path: "Migrations", bytes: []), 0, error.message)
        }
        if self.log.hasErrors { self.files = [] }
    }

    /// Applies the migrations to a new database, and returns `nil` after an error. If a row needs the application's
    /// code, the mistakes before it are ruled out, and this begins again without rows.
    private mutating func migrate(
        _ files: [MigrationFile], _ settings: Configuration, computingRows: Bool
    ) -> MigrationRunner? {
        let database = Database()
        var log = self.log
        database.define(settings, &log)
        var runner = MigrationRunner(database, computingRows: computingRows)
        runner.losses.accepted = settings.dropped
        let hasSchema = runner.run(files, &log)
        if computingRows, database.standInCalls > 0 { return self.migrate(files, settings, computingRows: false) }
        self.log = log
        database.computesRows = false
        return hasSchema && !log.hasMistakes ? runner : nil
    }

    private mutating func generate(
        _ files: [SourceFile], _ settings: Configuration, _ analyzer: QueryAnalyzer, _ tables: inout TableRows
    ) {
        var names: [String: String] = [:]
        var rows = SharedRows()
        var queries: [Query] = []
        var children = ChildrenCheck(analyzer.indexed, settings)
        var outputs: [(file: SourceFile, functions: [QueryFunction], records: [RecordOperations])] = []
        var recordNames: [String: String] = [:]
        let structs = tables.allStructs
        for file in files.sorted(by: { $0.path < $1.path }) {
            ErrorOutput.begin(file, at: 0)
            var parser = QueryFileParser(file)
            let fileName = file.qualifiedName
            if outputs.contains(where: { $0.file.qualifiedName == fileName }) {
                self.log.error(file, 0, "another query file is also named \(fileName); rename one of them")
            }
            // Some file systems ignore case.
            if fileName.lowercased() == "migrations" {
                self.log.error(
                    file, 0, "the name \(file.name).sql is reserved for the code of the migrations; rename this file")
            }
            var functions: [QueryFunction] = []
            var records: [RecordOperations] = []
            let parsed = parser.parse(&self.log)
            for line in parser.records {
                ErrorOutput.begin(file, at: line.offset)
                do throws(Mistake) {
                    var record = try RecordOperations(line, in: analyzer.indexed, tables)
                    for name in [record.noun, record.nameOfInsert] {
                        try Self.checkName(name, at: line.offset, statement: names[name], record: recordNames[name])
                        recordNames[name] = record.table.name
                    }
                    try self.analyze(&record, of: line, analyzer, &tables)
                    functions += record.finders
                    records.append(record)
                } catch {
                    self.log.error(file, error.offset, error.message)
                }
            }
            for var query in parsed {
                query.tableStructs = structs
                ErrorOutput.begin(file, at: query.sql.offset(0))
                do throws(Mistake) {
                    if let other = names.updateValue(fileName, forKey: query.name) {
                        let place = other == fileName ? "this file" : "\(other).sql"
                        throw Mistake(query.nameOffset, "\(place) already has a statement named \(query.name)")
                    }
                    try Self.checkName(
                        query.name, at: query.nameOffset, statement: nil, record: recordNames[query.name])
                    var (function, flow) = try analyzer.analyze(query, &self.log)
                    let needed =
                        ["Migrations"] + function.columns.map(\.type.name) + function.parameters.map(\.type.name)
                    if let type = query.rowType, needed.contains(type.text) {
                        throw Mistake(type.offset, "the generated code needs the type \(type.text); rename the row")
                    }
                    try tables.apply(to: &function, of: query, flow)
                    try RecordArgument.apply(to: &function, of: query, &tables)
                    try Grouping.apply(to: &function, of: query, tables, in: analyzer.indexed, &self.log)
                    try rows.add(&function, at: query.rowType?.offset ?? query.nameOffset)
                    functions.append(function)
                    queries.append(query)
                    children.add(function, of: query, flow)
                    analyzer.schema.failures.report(for: function, of: query, analyzer.schema, &self.log)
                    self.statements.append(function)
                } catch {
                    // A failed analysis can be the cause of the mistake.
                    let cause: String? = analyzer.schema.failures.take().first.map {
                        "; the generator also cannot analyze this statement, because " + $0.reason
                    }
                    self.log.error(file, error.offset, error.message + (cause ?? ""))
                }
            }
            outputs.append((file, functions, records))
        }
        tables.addAnnotated(in: queries)
        children.report(tables: tables.structs, &self.log)
        self.files += outputs.map { file, functions, records in
            File(
                name: Self.outputName(file.qualifiedName),
                text: Self.code(functions.map(rows.completed), records, file, settings))
        }
    }

    /// Throws if a function of `-- record:` shares its name.
    ///
    /// - Parameters:
    ///   - statement: The file with a statement of that name.
    ///   - record: The table whose record has a function of that name.
    private static func checkName(_ name: String, at offset: Int, statement: String?, record: String?) throws(Mistake) {
        if let statement {
            throw Mistake(
                offset,
                "this record needs the name \(name), which a statement of \(statement).sql has; remove or rename that")
        }
        guard let record else { return }
        throw Mistake(
            offset,
            "\"-- record: \(record)\" already has a function named \(name); remove one of them, or rename one, as with "
                + "\"table: \(ColumnExpansion.quoted(record, in: "\"")) NAME\" in queries.conf")
    }

    /// Analyzes the statements of a record, and reports everything about them at its line.
    private mutating func analyze(
        _ record: inout RecordOperations, of line: RecordLine, _ analyzer: QueryAnalyzer, _ tables: inout TableRows
    ) throws(Mistake) {
        let properties = try tables.properties(of: record.type, preferring: record.table, at: line.offset)
        let (first, prefix) = (self.log.list.count, "in the statements of this record, ")
        defer { self.log.move(from: first, to: line.file, line.offset, prefix: prefix) }
        do throws(Mistake) {
            try record.analyze(properties: properties) { query throws(Mistake) in
                var (function, flow) = try analyzer.analyze(query, &self.log)
                try tables.apply(to: &function, of: query, flow)
                analyzer.schema.failures.report(for: function, of: query, analyzer.schema, &self.log)
                return function
            }
        } catch {
            throw Mistake(line.offset, prefix + error.message)
        }
        self.statements += record.finders + record.writes
    }

    private static func code(
        _ functions: [QueryFunction], _ records: [RecordOperations], _ source: SourceFile, _ settings: Configuration
    ) -> String {
        let records = records.map { RecordCode(record: $0, settings: settings) }
        var file = SwiftFile(
            source: (source.subfolders + ["\(source.name).sql"]).joined(separator: "/"), settings,
            types: Set(functions.flatMap(\.typeNames) + records.flatMap(\.typeNames)))
        var functions: [QueryFunction] = functions
        for index in functions.indices {
            for order in functions[index].declareOrders() { order.write(&file, settings.access) }
            RowCode(functions[index], settings)?.write(&file)
        }
        guard !functions.isEmpty else { return file.text }
        file.line()
        file.block("nonisolated extension DqliteQueryable") { file in
            for (index, function) in functions.enumerated() {
                if index > 0 { file.line() }
                FunctionCode(function: function, settings: settings).write(&file)
            }
            for record in records { record.write(&file, inBatch: false) }
        }
        file.line()
        file.block("nonisolated extension DqliteBatch") { file in
            for (index, function) in functions.enumerated() {
                if index > 0 { file.line() }
                FunctionCode(function: function, settings: settings).writeForBatch(&file)
            }
            for record in records { record.write(&file, inBatch: true) }
        }
        return file.text
    }
}
