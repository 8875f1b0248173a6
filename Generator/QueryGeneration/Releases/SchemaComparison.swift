/// Finds what a schema changes for the statements of the deployed release.
struct SchemaComparison {
    typealias Meaning = DeployedStatement.Meaning

    let old: SchemaVersion
    let new: SchemaVersion
    /// The statements that SQLite still accepts, in the new schema.
    private var meanings: [Meaning] = []
    private(set) var findings: [Finding] = []

    /// - Parameter columns: The deployed columns, with their Swift types.
    init(_ deployed: [Meaning], _ columns: [Schema.Column], from old: SchemaVersion, to new: SchemaVersion)
        throws(SQLError)
    {
        (self.old, self.new) = (old, new)
        for before in deployed {
            let name: String = before.statement.name
            do throws(SQLError) {
                let after: Meaning = try before.statement.meaning(in: new)
                self.meanings.append(after)
                if let problem = self.otherMeaning(before, after) {
                    self.findings.append(Finding(kind: .meaning, subject: name, problem: problem, statements: [name]))
                }
                self.compareResults(before, after)
            } catch {
                self.findings.append(Finding(kind: .fails, subject: name, problem: error.message, statements: [name]))
            }
        }
        self.compareViews(of: deployed)
        for column in columns { self.compareType(of: column) }
        try self.compareConstraints()
    }

    /// Adds a finding if it affects a statement.
    mutating func add(
        _ kind: Finding.Kind, _ subject: String, _ problem: String, affecting isAffected: (Meaning) -> Bool
    ) {
        let names: [String] = self.meanings.filter(isAffected).map(\.statement.name)
        guard !names.isEmpty else { return }
        if let index = self.findings.firstIndex(where: {
            $0.kind == kind && $0.subject == subject && $0.problem == problem
        }) {
            let known: [String] = self.findings[index].statements
            self.findings[index].statements += names.filter { !known.contains($0) }
        } else {
            self.findings.append(Finding(kind: kind, subject: subject, problem: problem, statements: names))
        }
    }

    private func otherMeaning(_ before: Meaning, _ after: Meaning) -> String? {
        for (context, sql) in after.texts.sorted(by: { $0.key < $1.key }) {
            let words: [String] = sql.words
            let isChanged: Bool =
                !context.isEmpty
                && self.old.database.definition(named: context)?.words
                    != self.new.database.definition(named: context)?.words
            // The authorizer does not report the columns of these joins.
            if words.contains("natural") || words.contains("using"),
                let column = self.column(comparedBy: after, in: self.new, missingFrom: self.old)
                    ?? self.column(comparedBy: before, in: self.old, missingFrom: self.new)
            {
                return "\(column.fullName) changes which columns a join compares"
            }
            // A common table can be part of any of the texts.
            let texts: [SQLText] = context.isEmpty || sql.isWord(0, "CREATE") ? [sql] : Array(after.texts.values)
            guard !isChanged, before.texts[context] != nil else { continue }
            for (own, other, verb) in [(after, before, "now"), (before, after, "no longer")] {
                for read in own.reads where read.context == context && !other.reads.contains(read) {
                    // A `*` in a view or a trigger follows its table. Beside one, only a bare name counts.
                    let isNamed: Bool = texts.contains { text in
                        let words: [String] = text.words
                        let hasStar: Bool = zip(words, words.dropFirst()).contains { $0 != "(" && $1 == "*" }
                        return words.enumerated().contains {
                            $1 == read.column && !(hasStar && text.isSymbol($0 - 1, "."))
                        }
                    }
                    guard isNamed else { continue }
                    let place: String = context.isEmpty ? "" : " in " + context
                    return "the name \(read.column)\(place) \(verb) means \(read.table).\(read.column)"
                }
            }
        }
        return nil
    }

    /// Reports each view that has another text, that replaces a table, or that a table replaces.
    ///
    /// Even a new column can change the rows, as with DISTINCT, an aggregate, or an alias that hides a name.
    private mutating func compareViews(of deployed: [Meaning]) {
        let meanings: [Meaning] = deployed + self.meanings
        for view in Set(meanings.flatMap(\.views)).sorted() {
            let words: [String]? = self.new.views[view]?.words
            guard words != self.old.views[view]?.words,
                [self.old, self.new].allSatisfy({ $0.database.definition(named: view) != nil })
            else { continue }
            let users: Set<String> = Set(meanings.filter { $0.views.contains(view) }.map(\.statement.name))
            self.findings.append(
                Finding(
                    kind: .view, subject: view, problem: "the view \(view) changes, so it can have other rows",
                    statements: users.sorted(), definition: words ?? []))
        }
    }

    private func column(comparedBy meaning: Meaning, in own: SchemaVersion, missingFrom other: SchemaVersion) -> Schema
        .Column?
    {
        guard let flow = meaning.flow else { return nil }
        let sources: [Source] = flow.comparisons.flatMap(\.sides).flatMap(\.sortedSources) + flow.rowIDKeys.sorted()
        return sources.compactMap(\.column).map { own.schema.columns[$0] }.first {
            other.schema.column($0.table, $0.name) == nil
        }
    }

    private mutating func compareResults(_ before: Meaning, _ after: Meaning) {
        guard let old = before.flow else { return }
        for (index, (result, value)) in zip(before.statement.results, old.results).enumerated()
        where !result.type.acceptsNull && !value.classes.canBeNull
            && after.flow?.results.dropFirst(index).first?.classes.canBeNull ?? (after.flow == nil)
        {
            let column: Schema.Column? = value.sortedSources.first?.column.map { self.old.schema.columns[$0] }
            let name: String = column?.fullName ?? "\(before.statement.name).\(result.name)"
            self.add(.null, name, "\(name) can now be NULL, which cannot be decoded") {
                $0.statement.name == before.statement.name
            }
        }
    }

    private mutating func compareType(of old: Schema.Column) {
        guard let new = self.new.schema.column(old.table, old.name), !old.collation.isEmpty, !new.collation.isEmpty
        else { return }
        let (table, name, database): (String, String, Database) = (
            old.table.lowercased(), old.name.lowercased(), self.new.database
        )
        let types: [String] = [old, new].map {
            let storage: String = database.literal(of: "typeof(CAST('1' AS \($0.declaredType)))") ?? "'blob'"
            return "\(storage.dropFirst().dropLast()) COLLATE \($0.collation)".uppercased()
        }
        if types[0] != types[1] {
            self.add(.type, old.fullName, "\(old.fullName) changes from \(types[0]) to \(types[1])") {
                $0.uses(name, of: table)
            }
        }
        guard let cases = old.enumValues,
            self.old.checks(of: table).map(\.words) != self.new.checks(of: table).map(\.words)
        else { return }
        var added: String? = "any value"
        if let values = self.new.values(of: new) {
            added = database.literal(of: "(\(values) WHERE value NOT IN (\(cases)))")
        }
        guard let added else { return }
        self.add(.enum, old.fullName, "\(old.fullName) can now be \(added), which \(old.type.name) cannot decode") {
            $0.uses(name, of: table) && $0.statement.results.contains { $0.type.name == old.type.name }
        }
    }
}

extension Schema.Column {
    var fullName: String { "\(self.table).\(self.name)" }
    var hasDefault: Bool { self.isGenerated || self.defaultValue?.uppercased() ?? "NULL" != "NULL" }
}
