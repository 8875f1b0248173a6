extension Schema {
    /// Sets the types of columns from the configuration, and reports settings that have no effect.
    ///
    /// - Returns: The enums to generate.
    mutating func apply(
        _ settings: Configuration, _ database: Database, _ diagnostics: inout Diagnostics
    ) throws(SQLError) -> [ColumnEnum] {
        guard let file = settings.file else { return [] }
        // The first four also apply to the results of expressions.
        let declared = Set(
            ["INTEGER", "REAL", "TEXT", "BLOB"] + self.columns.flatMap { TypeMap.keys($0.declaredType) })
        var unused: [(type: TypeSpelling?, offset: Int, message: String)] = []
        for type in settings.declaredTypes where !declared.contains(type.text) {
            let hint = Suggestion.hint(for: type.text, in: declared.sorted())
            unused.append((settings.types[type.text], type.offset, "no column is declared as \(type.text)\(hint)"))
        }
        for type in settings.declaredTypes where settings.types[type.text]?.isOptional == false {
            diagnostics.warning(file, type.offset, "the ! has no effect here; write it in a \"column:\" line")
        }
        var enums: [ColumnEnum] = []
        for setting in settings.columns {
            do throws(Mistake) {
                let index: Int = try self.setType(setting)
                if setting.type.isOptional == false { self.columns[index].isNotNull = true }
                if self.table(setting.table)?.isView == true {
                    let message =
                        "the columns of the view \(setting.table) have the types of their tables; set the type there"
                    unused.append((setting.type, setting.offset, message))
                }
                guard setting.kind == .enum else { continue }
                let new = try ColumnEnum(setting, database)
                if !new.allowsOtherValues { self.columns[index].enumValues = new.list }
                if new.allowsOtherValues {
                    diagnostics.finding(
                        file, setting.offset,
                        "the CHECK of \(setting.table).\(setting.column) allows other values than its list, and "
                            + "reading them as \(new.name) fails; remove this line, or the OR",
                        key: "\(setting.table).\(setting.column) enum")
                }
                guard let known = enums.first(where: { $0.name == new.name }) else {
                    enums.append(new)
                    continue
                }
                guard known.hasSameCases(as: new) else {
                    throw Mistake(
                        setting.offset, "another column has the enum \(new.name) with other values; rename one of them")
                }
            } catch {
                diagnostics.error(file, error.offset, error.message)
            }
        }
        try self.passOnTypes(database)
        for (type, offset, message) in unused {
            if let type, let column = self.columnThatMisses(type) {
                let effect = "\(column.table).\(column.name) has the standard form, so correct or remove this line"
                diagnostics.finding(file, offset, effect + ": " + message)
            } else {
                diagnostics.warning(file, offset, message)
            }
        }
        self.hasCents = self.columns.contains(where: \.type.isCents)
        // A stored form changes the storage classes of a column.
        try self.addContents(database)
        self.ignoreColumns(settings, database, &diagnostics)
        return enums
    }

    /// Returns a column for which the stored form of a setting without an effect was probably meant. Its functions
    /// would compile, but compare and store values in another form.
    private func columnThatMisses(_ type: TypeSpelling) -> Column? {
        guard let form = type.form, form != .standard else { return nil }
        return self.tables.filter { !$0.isView }.flatMap { self.columns[$0.columns] }
            .first { $0.type.name == type.name && $0.type.form == nil }
    }

    /// Returns the table that a setting names.
    func table(_ name: String, at offset: Int) throws(Mistake) -> Table {
        if let table = self.table(name) { return table }
        throw Mistake(offset, "no such table: \(name)" + Suggestion.hint(for: name, in: self.tables.map(\.name)))
    }

    /// - Returns: The index of the column.
    private mutating func setType(_ setting: Configuration.ColumnType) throws(Mistake) -> Int {
        let table: Table = try self.table(setting.table, at: setting.offset)
        guard let index = self.index(of: setting.column, in: table) else {
            let hint = Suggestion.hint(for: setting.column, in: self.columns[table.columns].map(\.name))
            throw Mistake(setting.offset, "no such column: \(setting.table).\(setting.column)\(hint)")
        }
        self.columns[index].type = setting.type.applied(to: self.columns[index].type)
        self.columns[index].isConfigured = true
        self.columns[index].isID = setting.kind == .id
        return index
    }

    /// Gives the type of each ID, and of each column with a stored form, to the columns that refer to it, directly or
    /// through other columns, unless they have their own setting. A reference in another form would match no row.
    private mutating func passOnTypes(_ database: Database) throws(SQLError) {
        guard self.columns.contains(where: { $0.isID || $0.type.form != nil }) else { return }
        var references: [(child: Int, parent: Int)] = []
        for table in self.tables where !table.isView && !table.isVirtual {
            let list = "pragma_foreign_key_list(\(Self.quoted(table.name)))"
            try database.rows("SELECT \"from\", \"table\", \"to\", seq FROM \(list)") { row in
                guard let child = self.index(of: row.text(0), in: table), let parent = self.table(row.text(1)) else {
                    return
                }
                // Without a list of columns, a foreign key refers to the primary key.
                let key = parent.columns.first { self.columns[$0].keyPosition == row.integer(3) + 1 }
                if let column = row.isNull(2) ? key : self.index(of: row.text(2), in: parent) {
                    references.append((child, column))
                }
            }
        }
        func inherits(_ child: Column, from parent: Column) -> Bool {
            !child.isConfigured && (parent.isID || (parent.type.form != nil && child.type.form == nil))
        }
        while let (child, parent) = references.first(where: { inherits(self.columns[$0], from: self.columns[$1]) }) {
            self.columns[child].type = self.columns[parent].type
            self.columns[child].isConfigured = true
            self.columns[child].isID = self.columns[parent].isID
        }
    }
}
